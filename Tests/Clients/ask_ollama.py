"""Tests the API server with the `ollama` package."""

import json
from urllib.request import Request, urlopen

from ollama import Client, Message, Options, ResponseError

from expected import SCHEMA, Expected, check_object, run


def client(expected: Expected) -> Client:
    return Client(host=expected.url, timeout=60)


def options(expected: Expected) -> Options:
    return Options(
        seed=expected.seed,
        temperature=expected.temperature,
        num_predict=expected.max_tokens,
        num_ctx=8192,
    )


def messages(expected: Expected) -> list[Message]:
    return [Message(role="user", content=expected.prompt)]


def models_are_listed_and_shown(expected: Expected) -> None:
    api = client(expected)
    assert expected.model in [model.model for model in api.list().models]
    shown = api.show(expected.model)
    assert "completion" in (shown.capabilities or []), shown
    information = shown.modelinfo or {}
    length = information[f"{information['general.architecture']}.context_length"]
    assert length > 0, shown


def an_unknown_model_is_not_found(expected: Expected) -> None:
    try:
        client(expected).chat(model="nobody", messages=messages(expected))
    except ResponseError as error:
        assert error.status_code == 404 and "nobody" in error.error, error
    else:
        raise AssertionError("the model was found")


def a_chat_gives_the_text_of_the_command_line(expected: Expected) -> None:
    answer = client(expected).chat(
        model=expected.model + ":latest", messages=messages(expected), options=options(expected)
    )
    assert answer.message.content == expected.text, answer
    assert answer.done and answer.eval_count and answer.eval_duration, answer


def a_streamed_chat_gives_the_same_text(expected: Expected) -> None:
    parts = list(
        client(expected).chat(
            model=expected.model,
            messages=messages(expected),
            options=options(expected),
            stream=True,
        )
    )
    assert "".join(part.message.content or "" for part in parts) == expected.text, parts
    assert [part.done for part in parts].count(True) == 1 and parts[-1].done, parts


def generate_gives_the_same_text(expected: Expected) -> None:
    api = client(expected)
    whole = api.generate(model=expected.model, prompt=expected.prompt, options=options(expected))
    assert whole.response == expected.text, whole
    parts = api.generate(
        model=expected.model, prompt=expected.prompt, options=options(expected), stream=True
    )
    assert "".join(part.response or "" for part in parts) == expected.text


def a_form_of_a_plain_tool_is_read_as_json(expected: Expected) -> None:
    body = {"model": expected.model, "prompt": expected.prompt, "options": expected.options}
    request = Request(expected.url + "/api/generate", data=json.dumps(body).encode())
    with urlopen(request, timeout=60) as answer:
        lines = [json.loads(line) for line in answer]
    assert len(lines) > 2 and [line["done"] for line in lines].index(True) == len(lines) - 1, lines


def an_empty_prompt_loads_the_model(expected: Expected) -> None:
    answer = client(expected).generate(model=expected.model)
    assert answer.done and answer.done_reason == "load", answer


def a_schema_holds_the_answer(expected: Expected) -> None:
    answer = client(expected).chat(
        model=expected.model,
        messages=messages(expected),
        format=SCHEMA,
        options=Options(seed=expected.seed, num_predict=200),
    )
    check_object(answer.message.content or "")


def tools_are_offered(expected: Expected) -> None:
    tool = {
        "type": "function",
        "function": {
            "name": "weather",
            "description": "Tells the weather.",
            "parameters": {"type": "object", "properties": {"city": {"type": "string"}}},
        },
    }
    answer = client(expected).chat(
        model=expected.model, messages=messages(expected), tools=[tool], options=options(expected)
    )
    assert answer.message.content or answer.message.tool_calls, answer


run(
    [
        models_are_listed_and_shown,
        an_unknown_model_is_not_found,
        a_chat_gives_the_text_of_the_command_line,
        a_streamed_chat_gives_the_same_text,
        generate_gives_the_same_text,
        a_form_of_a_plain_tool_is_read_as_json,
        an_empty_prompt_loads_the_model,
        a_schema_holds_the_answer,
        tools_are_offered,
    ]
)
