"""Shows two pictures to the API server with the `openai`, `anthropic` and `ollama` packages.

The arguments after the JSON are PNG files, one for each of the expected texts.
"""

import sys
from base64 import b64encode
from collections.abc import Iterator
from pathlib import Path

import anthropic
import ollama
import openai
from anthropic.types import MessageParam

from expected import Expected, run


def pictures(expected: Expected, suffix: bytes = b"") -> Iterator[tuple[str, str]]:
    """Yields each picture in base64, with the text that the command line gives for it.

    A suffix makes the file a new one for the server, which then encodes it again.
    """
    for path, text in zip(sys.argv[2:], expected.texts, strict=True):
        yield b64encode(Path(path).read_bytes() + suffix).decode(), text.strip()


def openai_chat_and_responses_see_the_picture(expected: Expected) -> None:
    api = openai.OpenAI(base_url=expected.url + "/v1", api_key="none", max_retries=0)
    for data, text in pictures(expected):
        url = "data:image/jpeg;base64," + data
        chunks = api.chat.completions.create(
            model=expected.model,
            messages=[
                {
                    "role": "user",
                    "content": [
                        {"type": "image_url", "image_url": {"url": url}},
                        {"type": "text", "text": expected.prompt},
                    ],
                }
            ],
            temperature=0,
            max_tokens=expected.max_tokens,
            stream=True,
        )
        assert "".join(each.choices[0].delta.content or "" for each in chunks).strip() == text
        response = api.responses.create(
            model=expected.model,
            input=[
                {
                    "role": "user",
                    "content": [
                        {"type": "input_image", "image_url": url, "detail": "auto"},
                        {"type": "input_text", "text": expected.prompt},
                    ],
                }
            ],
            temperature=0,
            max_output_tokens=expected.max_tokens,
        )
        assert response.output_text.strip() == text, response


def anthropic_sees_the_picture(expected: Expected) -> None:
    api = anthropic.Anthropic(base_url=expected.url, api_key="none", max_retries=0, timeout=300)
    for data, text in pictures(expected, b"a"):
        messages: list[MessageParam] = [
            {
                "role": "user",
                "content": [
                    {
                        "type": "image",
                        "source": {"type": "base64", "media_type": "image/png", "data": data},
                    },
                    {"type": "text", "text": expected.prompt},
                ],
            }
        ]
        count = api.messages.count_tokens(model=expected.model, messages=messages)
        with api.messages.stream(
            model=expected.model,
            messages=messages,
            max_tokens=expected.max_tokens,
            extra_body={"temperature": 0},
        ) as stream:
            assert stream.get_final_text().strip() == text
            assert stream.get_final_message().usage.input_tokens == count.input_tokens


def ollama_chat_and_generate_see_the_picture(expected: Expected) -> None:
    api = ollama.Client(host=expected.url)
    options = ollama.Options(temperature=0, num_predict=expected.max_tokens)
    for data, text in pictures(expected, b"o"):
        message = {"role": "user", "content": expected.prompt, "images": [data]}
        chunks = api.chat(expected.model, [message], options=options, stream=True)
        assert "".join(each.message.content or "" for each in chunks).strip() == text
        answer = api.generate(expected.model, expected.prompt, images=[data], options=options)
        assert (answer.response or "").strip() == text, answer


run(
    [
        openai_chat_and_responses_see_the_picture,
        anthropic_sees_the_picture,
        ollama_chat_and_generate_see_the_picture,
    ]
)
