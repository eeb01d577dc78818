"""Tests the API server with the `anthropic` package."""

from anthropic import Anthropic, BadRequestError, NotFoundError
from anthropic.types import MessageParam, ToolParam

from expected import SCHEMA, Expected, check_object, run

TOOL: ToolParam = {
    "name": "weather",
    "description": "Tells the weather.",
    "input_schema": SCHEMA,
}


def client(expected: Expected) -> Anthropic:
    return Anthropic(base_url=expected.url, api_key="none", max_retries=0, timeout=60)


def messages(expected: Expected) -> list[MessageParam]:
    return [{"role": "user", "content": expected.prompt}]


def options(expected: Expected) -> dict[str, float]:
    return {"temperature": expected.temperature, **expected.options}


def a_message_gives_the_text_of_the_command_line(expected: Expected) -> None:
    api = client(expected)
    message = api.messages.create(
        model=expected.model,
        max_tokens=expected.max_tokens,
        messages=messages(expected),
        extra_body=options(expected),
    )
    assert message.content[0].type == "text", message
    assert message.content[0].text == expected.text, message
    count = api.messages.count_tokens(model=expected.model, messages=messages(expected))
    assert count.input_tokens == message.usage.input_tokens, (count, message)


def a_streamed_message_gives_the_same_text(expected: Expected) -> None:
    with client(expected).messages.stream(
        model=expected.model,
        max_tokens=expected.max_tokens,
        messages=messages(expected),
        extra_body=options(expected),
    ) as stream:
        text = "".join(stream.text_stream)
        message = stream.get_final_message()
    assert text == expected.text, text
    assert message.stop_reason in ("end_turn", "max_tokens"), message
    assert message.usage.output_tokens > 0, message


def a_stop_sequence_is_named(expected: Expected) -> None:
    first_word = expected.text.split()[0]
    stop = expected.text[len(first_word) :][:6]
    message = client(expected).messages.create(
        model=expected.model,
        max_tokens=expected.max_tokens,
        messages=messages(expected),
        stop_sequences=[stop],
        extra_body=options(expected),
    )
    assert (message.stop_reason, message.stop_sequence) == ("stop_sequence", stop), message
    assert message.content[0].type == "text", message
    assert message.content[0].text == first_word, message


def a_tool_is_called_and_its_result_read(expected: Expected) -> None:
    api = client(expected)
    with api.messages.stream(
        model=expected.model,
        max_tokens=200,
        messages=messages(expected),
        tools=[TOOL],
        tool_choice={"type": "tool", "name": "weather", "disable_parallel_tool_use": True},
        extra_body=options(expected),
    ) as stream:
        first = stream.get_final_message()
    assert first.stop_reason == "tool_use", first
    call = first.content[-1]
    assert call.type == "tool_use" and call.name == "weather", first
    assert set(call.input) == {"city", "degrees"}, first
    second = api.messages.create(
        model=expected.model,
        max_tokens=expected.max_tokens,
        messages=[
            *messages(expected),
            first.to_param(),
            {
                "role": "user",
                "content": [{"type": "tool_result", "tool_use_id": call.id, "content": "sunny"}],
            },
        ],
        tools=[TOOL],
        tool_choice={"type": "none"},
        extra_body=options(expected),
    )
    assert second.content[0].type == "text", second


def a_schema_holds_the_answer(expected: Expected) -> None:
    message = client(expected).messages.create(
        model=expected.model,
        max_tokens=200,
        messages=messages(expected),
        output_config={"format": {"type": "json_schema", "schema": SCHEMA}},
        extra_body=options(expected),
    )
    assert message.content[0].type == "text", message
    check_object(message.content[0].text)


def mistakes_are_the_clients_own(expected: Expected) -> None:
    api = client(expected)
    try:
        api.messages.create(model="nobody", max_tokens=9, messages=messages(expected))
    except NotFoundError as error:
        assert "not_found_error" in str(error), error
    else:
        raise AssertionError("the model was found")
    try:
        api.messages.create(
            model=expected.model,
            max_tokens=9,
            messages=[{"role": "user", "content": "word " * 20_000}],
        )
    except BadRequestError as error:
        assert "prompt is too long" in str(error), error
    else:
        raise AssertionError("the long prompt was taken")


run(
    [
        a_message_gives_the_text_of_the_command_line,
        a_streamed_message_gives_the_same_text,
        a_stop_sequence_is_named,
        a_tool_is_called_and_its_result_read,
        a_schema_holds_the_answer,
        mistakes_are_the_clients_own,
    ]
)
