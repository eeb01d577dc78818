/// The family templates with tools and reasoning. Their English is what the models were trained on,
/// and must stay as it is. `ChatTemplateTraits` finds each format by the tokens in its source.
extension FamilyTemplates {
    /// Removes line breaks and indentation, so that a template writes only its expressions.
    private static func joined(_ lines: String) -> String {
        lines.split(separator: "\n").map { $0.drop { $0 == " " } }.joined()
    }

    /// Sets `turn.start` to the number of messages up to the last one of the user.
    private static let lastTurn = #"""
        {% set turn = namespace(start=0) %}
        {% for m in messages %}
          {% if m.role == 'user' %}{% set turn.start = loop.index %}{% endif %}
        {% endfor %}

        """#

    /// gpt-oss.
    static let harmony = joined(
        #"""
        {% macro type(p) %}
          {% if p.enum %}{{ p.enum | map('tojson') | join(' | ') }}
          {% elif p.oneOf or p.anyOf %}
            {% for each in p.oneOf or p.anyOf %}
              {{ type(each) }}{{ '' if loop.last else ' | ' }}
            {% endfor %}
          {% elif p.type is not defined %}{{ 'any' }}
          {% elif p.type is not string %}{{ p.type | join(' | ') }}
          {% elif p.type == 'array' %}{{ type(p['items']) if p['items'] is mapping else 'any' }}[]
          {% elif p.type == 'object' and p.properties %}{{ '{\n' }}{{ fields(p) }}{{ '}' }}
          {% else %}{{ 'number' if p.type == 'integer' else p.type }}
          {% endif %}
        {% endmacro %}
        {% macro fields(object) %}
          {% for name, p in object.properties.items() %}
            {% if p.description %}{{ '// ' + p.description + '\n' }}{% endif %}
            {{ name + (': ' if name in (object.required or []) else '?: ') }}{{ type(p) }}
            {% if p.default is defined %}
              {{ ', // default: ' ~ (p.default if p.enum else p.default | tojson) }}
            {% endif %}
            {{ ',\n' }}
          {% endfor %}
        {% endmacro %}
        {{ '<|start|>system<|message|>You are ChatGPT, a large language model trained by OpenAI.'
          + '\nKnowledge cutoff: 2024-06\nCurrent date: ' + strftime_now('%Y-%m-%d')
          + '\n\nReasoning: ' + reasoning_effort | default('medium')
          + '\n\n# Valid channels: analysis, commentary, final. '
          + 'Channel must be included for every message.' }}
        {% if tools %}
          {{ "\nCalls to these tools must go to the commentary channel: 'functions'." }}
        {% endif %}
        {{ '<|end|>' }}
        {% set system = messages[0].content if messages[0].role == 'system' else '' %}
        {% if system or tools %}
          {{ '<|start|>developer<|message|>' }}
          {% if system %}{{ '# Instructions\n\n' + system + '\n\n' }}{% endif %}
          {% if tools %}
            {{ '# Tools\n\n## functions\n\nnamespace functions {\n\n' }}
            {% for f in tools | map(attribute='function') %}
              {% if f.description %}{{ '// ' + f.description + '\n' }}{% endif %}
              {{ 'type ' + f.name + ' = (' }}
              {% if f.parameters and f.parameters.properties %}
                {{ '_: {\n' }}{{ fields(f.parameters) }}{{ '}' }}
              {% endif %}
              {{ ') => any;\n\n' }}
            {% endfor %}
            {{ '} // namespace functions' }}
          {% endif %}
          {{ '<|end|>' }}
        {% endif %}
        {% set ns = namespace(answered=0, name='') %}
        {% for m in messages %}
          {% if m.role == 'assistant' and not m.tool_calls %}
            {% set ns.answered = loop.index %}
          {% endif %}
        {% endfor %}
        {% for message in messages %}
          {% if message.role == 'user' %}
            {{ '<|start|>user<|message|>' + message.content + '<|end|>' }}
          {% elif message.role == 'tool' %}
            {{ '<|start|>functions.' + ns.name + ' to=assistant<|channel|>commentary<|message|>'
              + message.content | tojson + '<|end|>' }}
          {% elif message.tool_calls %}
            {% set first = message.tool_calls[0].function %}{% set ns.name = first.name %}
            {% if loop.index > ns.answered %}
              {% for text in [message.thinking, message.content] if text %}
                <|start|>assistant<|channel|>analysis<|message|>{{ text }}<|end|>
              {% endfor %}
            {% endif %}
            {{ '<|start|>assistant to=functions.' + first.name + '<|channel|>commentary json'
              + '<|message|>' + first.arguments | tojson + '<|call|>' }}
          {% elif message.role == 'assistant' %}
            {% set isEnd = loop.last and not add_generation_prompt %}
            {% if isEnd and message.thinking %}
              {{ '<|start|>assistant<|channel|>analysis<|message|>' + message.thinking }}<|end|>
            {% endif %}
            {{ '<|start|>assistant<|channel|>final<|message|>' + message.content }}
            {{ '<|return|>' if isEnd else '<|end|>' }}
          {% endif %}
        {% endfor %}
        {% if add_generation_prompt %}{{ '<|start|>assistant' }}{% endif %}
        """#)

    /// Gemma 4. Its E models begin a response without the empty thought.
    static let gemma4 = joined(
        lastTurn + #"""
            {% macro value(v) %}
              {% if v is string %}<|"|>{{ v }}<|"|>
              {% elif v is mapping %}
                {{ '{' }}{% for key, each in v | dictsort %}
                  {{ key }}:{{ value(each) }}{{ '' if loop.last else ',' }}
                {% endfor %}{{ '}' }}
              {% elif v is sequence %}
                [{% for each in v %}{{ value(each) }}{{ '' if loop.last else ',' }}{% endfor %}]
              {% else %}{{ v | tojson }}
              {% endif %}
            {% endmacro %}
            {% macro schema(p) %}
              {{ '{' }}
              {% if p.description %}description:{{ value(p.description) }},{% endif %}
              {% if p.enum %}enum:{{ value(p.enum) }},{% endif %}
              {% if p['items'] is mapping %}items:{{ schema(p['items']) }},{% endif %}
              {% if p.nullable %}nullable:true,{% endif %}
              {% if p.properties %}
                {{ 'properties:{' }}{% for name, each in p.properties | dictsort %}
                  {{ name }}:{{ schema(each) }}{{ '' if loop.last else ',' }}
                {% endfor %}{{ '},' }}
              {% endif %}
              {% if p.required %}required:{{ value(p.required) }},{% endif %}
              {% set type = p.type or 'string' %}
              type:{{ value(type | upper if type is string else type | map('upper') | list) }}
              {{ '}' }}
            {% endmacro %}
            {{ bos_token }}
            {% set hasSystem = messages[0].role == 'system' %}
            {% if enable_thinking or tools or hasSystem %}
              {{ '<|turn>system\n' + ('<|think|>\n' if enable_thinking else '') }}
              {% if hasSystem %}{{ messages[0].content | trim }}{% endif %}
              {% for f in (tools or []) | map(attribute='function') %}
                <|tool>declaration:{{ f.name + '{description:' }}{{ value(f.description or '') }}
                {% if f.parameters %},parameters:{{ schema(f.parameters) }}{% endif %}
                {{ '}<tool|>' }}
              {% endfor %}
              {{ '<turn|>\n' }}
            {% endif %}
            {% set ns = namespace(calls=[]) %}
            {% for m in messages %}
              {% if m.role == 'tool' %}
                {% set called = ns.calls | selectattr('id', 'equalto', m.tool_call_id) | list %}
                {% set name = (called or ns.calls)[0].function.name if ns.calls else 'unknown' %}
                {{ '<|tool_response>response:' + name + '{value:' }}{{ value(m.content) }}
                {{ '}<tool_response|>' }}
              {% elif m.role == 'assistant' %}
                {% if not ns.calls %}{{ '<|turn>model\n' }}{% endif %}
                {% set ns.calls = m.tool_calls or [] %}
                {% if ns.calls and m.thinking and loop.index > turn.start %}
                  {{ '<|channel>thought\n' + m.thinking + '\n<channel|>' }}
                {% endif %}
                {{ m.content | trim }}
                {% for f in ns.calls | map(attribute='function') %}
                  {{ '<|tool_call>call:' + f.name }}{{ value(f.arguments) }}<tool_call|>
                {% endfor %}
                {{ '<turn|>\n' if not ns.calls else '<|tool_response>' if loop.last else '' }}
              {% elif not (loop.first and hasSystem) %}
                {% if ns.calls %}{{ '<turn|>\n' }}{% set ns.calls = [] %}{% endif %}
                {{ '<|turn>' + m.role + '\n' + m.content | trim + '<turn|>\n' }}
              {% endif %}
            {% endfor %}
            {% if add_generation_prompt and not ns.calls %}
              {{ '<|turn>model\n' }}
              {% if not enable_thinking and not has_layer_inputs %}
                {{ '<|channel>thought\n<channel|>' }}
              {% endif %}
            {% endif %}
            """#)

    /// GLM 4.7 and later.
    static let glm = joined(
        lastTurn + #"""
            [gMASK]<sop>
            {% if tools %}
              {{ '<|system|>\n# Tools\n\nYou may call one or more functions to assist with the '
                + 'user query.\n\nYou are provided with function signatures within '
                + '<tools></tools> XML tags:\n<tools>\n' }}
              {% for tool in tools %}{{ tool | tojson + '\n' }}{% endfor %}
              {{ '</tools>\n\nFor each function call, output the function name and arguments '
                + 'within the following XML format:\n<tool_call>{function-name}'
                + '<arg_key>{arg-key-1}</arg_key><arg_value>{arg-value-1}</arg_value>'
                + '<arg_key>{arg-key-2}</arg_key><arg_value>{arg-value-2}</arg_value>'
                + '...</tool_call>' }}
            {% endif %}
            {% for m in messages %}
              {% if m.role == 'tool' %}
                {% if loop.first or loop.previtem.role != 'tool' %}<|observation|>{% endif %}
                <tool_response>{{ m.content }}</tool_response>
              {% elif m.role == 'assistant' %}
                <|assistant|>
                {% if m.thinking and loop.index > turn.start %}
                  <think>{{ m.thinking | trim }}
                {% endif %}
                </think>{{ m.content | trim }}
                {% for f in (m.tool_calls or []) | map(attribute='function') %}
                  <tool_call>{{ f.name }}
                  {% for key, v in f.arguments.items() %}
                    <arg_key>{{ key }}</arg_key>
                    <arg_value>{{ v if v is string else v | tojson }}</arg_value>
                  {% endfor %}
                  </tool_call>
                {% endfor %}
              {% else %}{{ '<|' + m.role + '|>' + m.content }}
              {% endif %}
            {% endfor %}
            {% if add_generation_prompt %}
              <|assistant|>{{ '<think>' if enable_thinking | default(true) else '</think>' }}
            {% endif %}
            """#)

    /// Qwen 3.5 and later.
    static let qwen35 = joined(
        lastTurn + #"""
            {% set hasSystem = messages[0].role == 'system' %}
            {% set system = messages[0].content | trim if hasSystem else '' %}
            {% if tools %}
              {{ '<|im_start|>system\n# Tools\n\nYou have access to the following functions:\n\n'
                + '<tools>\n' }}
              {% for tool in tools %}{{ tool | tojson + '\n' }}{% endfor %}
              {{ '</tools>\n\nIf you choose to call a function ONLY reply in the following format '
                + 'with NO suffix:\n\n<tool_call>\n<function=example_function_name>\n'
                + '<parameter=example_parameter_1>\nvalue_1\n</parameter>\n'
                + '<parameter=example_parameter_2>\nThis is the value for the second parameter\n'
                + 'that can span\nmultiple lines\n</parameter>\n</function>\n</tool_call>\n\n'
                + '<IMPORTANT>\nReminder:\n- Function calls MUST follow the specified format: an '
                + 'inner <function=...></function> block must be nested within '
                + '<tool_call></tool_call> XML tags\n- Required parameters MUST be specified\n'
                + '- You may provide optional reasoning for your function call in natural '
                + 'language BEFORE the function call, but NOT after\n- If there is no function '
                + 'call available, answer the question like normal with your current knowledge '
                + 'and do not tell the user about function calls\n</IMPORTANT>' }}
              {{ ('\n\n' + system if system else '') + '<|im_end|>\n' }}
            {% elif hasSystem %}{{ '<|im_start|>system\n' + system + '<|im_end|>\n' }}
            {% endif %}
            {% for m in messages %}
              {% set text = m.content | trim %}
              {% if m.role == 'user' %}{{ '<|im_start|>user\n' + text + '<|im_end|>\n' }}
              {% elif m.role == 'tool' %}
                {% if loop.first or loop.previtem.role != 'tool' %}<|im_start|>user{% endif %}
                {{ '\n<tool_response>\n' + text + '\n</tool_response>' }}
                {% if loop.last or loop.nextitem.role != 'tool' %}{{ '<|im_end|>\n' }}{% endif %}
              {% elif m.role == 'assistant' %}
                {{ '<|im_start|>assistant\n' }}
                {% if loop.index > turn.start %}
                  {{ '<think>\n' + (m.thinking or '') | trim + '\n</think>\n\n' }}
                {% endif %}
                {{ text }}
                {% for f in (m.tool_calls or []) | map(attribute='function') %}
                  {{ '\n' if not loop.first else '\n\n' if text else '' }}
                  {{ '<tool_call>\n<function=' + f.name + '>\n' }}
                  {% for key, v in f.arguments.items() %}
                    {{ '<parameter=' + key + '>\n' }}
                    {{ v | tojson if v is iterable and v is not string else v }}
                    {{ '\n</parameter>\n' }}
                  {% endfor %}
                  {{ '</function>\n</tool_call>' }}
                {% endfor %}
                {{ '<|im_end|>\n' }}
              {% endif %}
            {% endfor %}
            {% if add_generation_prompt %}
              {{ '<|im_start|>assistant\n<think>\n' }}
              {% if not enable_thinking | default(true) %}{{ '\n</think>\n\n' }}{% endif %}
            {% endif %}
            """#)

    /// Mistral Small 3.2, Ministral 3 and later.
    static let mistralWithTools = joined(
        #"""
        {{ bos_token }}
        {% if messages[0].role == 'system' %}
          [SYSTEM_PROMPT]{{ messages[0].content }}[/SYSTEM_PROMPT]
        {% endif %}
        {% if tools %}[AVAILABLE_TOOLS]{{ tools | tojson }}[/AVAILABLE_TOOLS]{% endif %}
        {% for m in messages %}
          {% if m.role == 'user' %}[INST]{{ m.content }}[/INST]
          {% elif m.role == 'tool' %}[TOOL_RESULTS]{{ m.content }}[/TOOL_RESULTS]
          {% elif m.role == 'assistant' %}
            {{ m.content }}
            {% for f in (m.tool_calls or []) | map(attribute='function') %}
              [TOOL_CALLS]{{ f.name }}[ARGS]{{ f.arguments | tojson }}
            {% endfor %}
            {{ eos_token }}
          {% endif %}
        {% endfor %}
        """#)
}
