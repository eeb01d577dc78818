"""Checks what the official clients make of a used-up quota and of an expired API key.

usage: exceed_quota.py URL KEY_WITH_THREE_REQUESTS EXPIRED_KEY
"""

import sys
from collections.abc import Callable

import anthropic
import ollama
import openai

URL, KEY, EXPIRED = sys.argv[1:]
MESSAGES = [{"role": "user", "content": "Hello!"}]


def ask_openai(key: str) -> None:
    client = openai.OpenAI(base_url=f"{URL}/v1", api_key=key)
    client.chat.completions.create(model="boredling", messages=MESSAGES, max_tokens=2)


def ask_anthropic(key: str) -> None:
    client = anthropic.Anthropic(base_url=URL, api_key=key)
    client.messages.create(model="boredling", messages=MESSAGES, max_tokens=2)


def ask_ollama(key: str) -> None:
    client = ollama.Client(host=URL, headers={"Authorization": f"Bearer {key}"})
    client.chat(model="boredling", messages=MESSAGES, options={"num_predict": 2})


def expect(ask: Callable[[str], None], key: str, kind: type[Exception], words: str) -> None:
    try:
        ask(key)
    except kind as error:
        assert words in str(error), error
    else:
        raise AssertionError(f"{ask.__name__} succeeded")


for each in (ask_openai, ask_anthropic, ask_ollama):
    each(KEY)
expect(ask_openai, KEY, openai.RateLimitError, "quota")
expect(ask_anthropic, KEY, anthropic.RateLimitError, "quota")
expect(ask_ollama, KEY, ollama.ResponseError, "(status code: 429)")
expect(ask_openai, EXPIRED, openai.AuthenticationError, "expired")
expect(ask_anthropic, EXPIRED, anthropic.AuthenticationError, "expired")
expect(ask_ollama, EXPIRED, ollama.ResponseError, "(status code: 401)")
