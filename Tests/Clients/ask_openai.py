"""Tests the API server with the `openai` package."""

from openai import BadRequestError, NotFoundError, OpenAI
from openai.types.chat import ChatCompletionMessageParam, ChatCompletionToolParam
from openai.types.responses import FunctionToolParam

from expected import SCHEMA, Expected, check_object, run

TOOL: ChatCompletionToolParam = {
    "type": "function",
    "function": {"name": "weather", "description": "Tells the weather.", "parameters": SCHEMA},
}
FUNCTION: FunctionToolParam = {
    "type": "function",
    "name": "weather",
    "description": "Tells the weather.",
    "parameters": SCHEMA,
    "strict": True,
}


def client(expected: Expected) -> OpenAI:
    return OpenAI(base_url=expected.url + "/v1", api_key="none", max_retries=0, timeout=60)


def messages(expected: Expected) -> list[ChatCompletionMessageParam]:
    return [{"role": "user", "content": expected.prompt}]


def models_are_listed(expected: Expected) -> None:
    api = client(expected)
    assert expected.model in [model.id for model in api.models.list()]
    assert api.models.retrieve(expected.model).id == expected.model


def an_unknown_model_is_not_found(expected: Expected) -> None:
    try:
        client(expected).chat.completions.create(model="nobody", messages=messages(expected))
    except NotFoundError as error:
        assert error.code == "model_not_found", error
        assert expected.model in error.message, error
    else:
        raise AssertionError("the model was found")


def a_chat_gives_the_texts_of_the_command_line(expected: Expected) -> None:
    answer = client(expected).chat.completions.create(
        model=expected.model,
        messages=messages(expected),
        temperature=expected.temperature,
        max_completion_tokens=expected.max_tokens,
        seed=expected.seed,
        n=2,
    )
    assert [choice.message.content for choice in answer.choices] == expected.texts, answer
    assert answer.usage and answer.usage.completion_tokens > 0, answer


def a_streamed_chat_gives_the_same_text(expected: Expected) -> None:
    text, reasons, usages = "", [], []
    for chunk in client(expected).chat.completions.create(
        model=expected.model,
        messages=messages(expected),
        temperature=expected.temperature,
        max_tokens=expected.max_tokens,
        seed=expected.seed,
        stream=True,
        stream_options={"include_usage": True},
    ):
        if chunk.usage:
            usages.append(chunk.usage)
        for choice in chunk.choices:
            text += choice.delta.content or ""
            if choice.finish_reason:
                reasons.append(choice.finish_reason)
    assert text == expected.text, text
    assert len(reasons) == 1 and len(usages) == 1, (reasons, usages)


def stop_texts_and_parts_are_read(expected: Expected) -> None:
    first_word = expected.text.split()[0]
    answer = client(expected).chat.completions.create(
        model=expected.model,
        messages=[{"role": "user", "content": [{"type": "text", "text": expected.prompt}]}],
        temperature=expected.temperature,
        max_tokens=128_000,
        seed=expected.seed,
        stop=[expected.text[len(first_word) :][:6]],
        logprobs=True,
        top_logprobs=2,
    )
    choice = answer.choices[0]
    assert choice.message.content == first_word, choice
    assert choice.finish_reason == "stop", choice
    assert choice.logprobs and choice.logprobs.content, choice
    assert len(choice.logprobs.content[0].top_logprobs) == 2, choice


def a_schema_holds_the_answer(expected: Expected) -> None:
    answer = client(expected).chat.completions.create(
        model=expected.model,
        messages=messages(expected),
        max_tokens=200,
        seed=expected.seed,
        response_format={
            "type": "json_schema",
            "json_schema": {"name": "weather", "schema": SCHEMA, "strict": True},
        },
    )
    assert answer.choices[0].finish_reason == "stop", answer
    check_object(answer.choices[0].message.content or "")


def a_forced_tool_is_called_by_its_schema(expected: Expected) -> None:
    answer = client(expected).chat.completions.create(
        model=expected.model,
        messages=messages(expected),
        max_tokens=200,
        seed=expected.seed,
        tools=[TOOL],
        tool_choice="required",
    )
    calls = answer.choices[0].message.tool_calls or []
    assert answer.choices[0].finish_reason == "tool_calls", answer
    assert calls and calls[0].type == "function" and calls[0].function.name == "weather", answer
    check_object(calls[0].function.arguments)


def a_streamed_tool_call_comes_in_pieces(expected: Expected) -> None:
    names, ids, arguments = [], [], ""
    for chunk in client(expected).chat.completions.create(
        model=expected.model,
        messages=messages(expected),
        max_tokens=200,
        seed=expected.seed,
        tools=[TOOL],
        tool_choice={"type": "function", "function": {"name": "weather"}},
        parallel_tool_calls=False,
        stream=True,
    ):
        for call in chunk.choices[0].delta.tool_calls or [] if chunk.choices else []:
            assert call.function, call
            names += [call.function.name] if call.function.name else []
            ids += [call.id] if call.id else []
            arguments += call.function.arguments or ""
    assert names == ["weather"] and len(ids) == 1, (names, ids)
    check_object(arguments)


def images_and_overlong_prompts_are_refused(expected: Expected) -> None:
    try:
        client(expected).chat.completions.create(
            model=expected.model,
            messages=[
                {
                    "role": "user",
                    "content": [{"type": "image_url", "image_url": {"url": "data:image/png,"}}],
                }
            ],
        )
    except BadRequestError as error:
        assert "image" in error.message, error
    else:
        raise AssertionError("the image was taken")
    try:
        client(expected).chat.completions.create(
            model=expected.model, messages=[{"role": "user", "content": "word " * 20_000}]
        )
    except BadRequestError as error:
        assert error.code == "context_length_exceeded", error
        assert "maximum context length is" in error.message, error
    else:
        raise AssertionError("the long prompt was taken")


def a_response_gives_the_same_text(expected: Expected) -> None:
    response = client(expected).responses.create(
        model=expected.model,
        input=expected.prompt,
        temperature=expected.temperature,
        max_output_tokens=expected.max_tokens,
        extra_body=expected.options,
    )
    assert response.output_text == expected.text, response
    assert response.usage and response.usage.output_tokens > 0, response


def a_streamed_response_is_whole_at_its_end(expected: Expected) -> None:
    deltas = ""
    with client(expected).responses.stream(
        model=expected.model,
        input=[{"role": "user", "content": expected.prompt}],
        temperature=expected.temperature,
        extra_body=expected.options,
    ) as stream:
        for event in stream:
            if event.type == "response.output_text.delta":
                deltas += event.delta
        response = stream.get_final_response()
    assert deltas.startswith(expected.text), deltas
    assert response.output_text == deltas, response


def a_response_calls_a_function_and_reads_its_output(expected: Expected) -> None:
    api = client(expected)
    first = api.responses.create(
        model=expected.model,
        input=expected.prompt,
        tools=[FUNCTION],
        tool_choice="required",
        parallel_tool_calls=False,
        extra_body=expected.options,
    )
    call = first.output[0]
    assert call.type == "function_call" and call.name == "weather", first
    check_object(call.arguments)
    second = api.responses.create(
        model=expected.model,
        input=[
            {"role": "user", "content": expected.prompt},
            {
                "type": "function_call",
                "call_id": call.call_id,
                "name": call.name,
                "arguments": call.arguments,
            },
            {"type": "function_call_output", "call_id": call.call_id, "output": "sunny"},
        ],
        max_output_tokens=expected.max_tokens,
        extra_body=expected.options,
    )
    assert second.output_text, second


run(
    [
        models_are_listed,
        an_unknown_model_is_not_found,
        a_chat_gives_the_texts_of_the_command_line,
        a_streamed_chat_gives_the_same_text,
        stop_texts_and_parts_are_read,
        a_schema_holds_the_answer,
        a_forced_tool_is_called_by_its_schema,
        a_streamed_tool_call_comes_in_pieces,
        images_and_overlong_prompts_are_refused,
        a_response_gives_the_same_text,
        a_streamed_response_is_whole_at_its_end,
        a_response_calls_a_function_and_reads_its_output,
    ]
)
