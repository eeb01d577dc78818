"""Reads the console blocks of a Markdown page, and compares them with real output."""

import difflib
import re
from collections.abc import Callable
from dataclasses import dataclass, field

from lab.errors import Failure, expect

COMPUTERS = ("desk", "laptop", "attic")
NAME = "|".join(COMPUTERS)
COMMAND = re.compile(rf"({NAME}|)\$ (.+)")
STEP = re.compile(
    rf"fresh|split|fails|loose|(on|off) ({NAME})|save [\w./-]+|(not run|run by): .+"
    rf"|{COMMAND.pattern}"
)
OMITTED = "..."
# Whether such a note appears depends on the timing, so it is never compared.
PROGRESS = re.compile(r"\([^(\n]*\b(?:waiting|loading|fetching|copying)\b.*\)(?:\n|\Z)")

# What a command prints and a later one may be given, by kind.
TOKEN = re.compile(
    r"\b(?:(?P<code>\d{4}-\d{4}-\d{4})|(?P<invitation>bored[a-z2-7]{8,})"
    r"|(?P<key>bored[-_][\w-]{24,})|(?P<id>(?:[a-z]+[-_])?[0-9a-f]{8,}))\b"
)
NUMBER = r"\d+(?:[.,]\d+)*"
DURATION = rf"{NUMBER} ?(?:[mµun]?s|min|h|d|(?:second|minute|hour|day)s?)\b"
MASKS = (
    ("DATE", r"\d{4}-\d\d-\d\d(?:T[\d:.]+Z?)?|\b[A-Z][a-z]{2} +\d+(?= \d\d:)"),
    ("TIME", r"(?<![\w.])\d\d?:\d\d[\d:.]*"),
    ("ID", TOKEN.pattern),
    ("ADDRESS", r"\b\d+(?:\.\d+){3}\b"),
    ("VERSION", r"\b\d+\.\d+\.\d+(?:\+[\w-]+| \([\w<>-]+\))?"),
    ("SIZE", rf"(?:{NUMBER} of )?{NUMBER} ?(?:[KMGT]i?B|kB|B|bytes)\b"),
    ("RATE", rf"{NUMBER} ?(?=[a-zA-Z]*/s\b|\w+ (?:a|per) second|[%×]|GFLOPS|k?Wh\b)"),
    ("DURATION", rf"{DURATION}(?: {DURATION})*"),
)
LOOSE_MASKS = (("N", rf"-?{NUMBER}(?:e-?\d+)?"), ("NAME", rf"\b(?:{NAME}|this computer)\b"))


@dataclass
class Command:
    """`typed` has the lines of the command with its prompt, and `shown` those of its output."""

    typed: list[str]
    shown: list[str] = field(default_factory=list)


@dataclass
class Block:
    """A fenced block, with the `<!-- lab: STEP -->` comments before it. Lines count from 0."""

    start: int
    language: str
    indent: str
    steps: list[str]
    lines: list[str]

    @property
    def is_run(self) -> bool:
        is_excused = any(step.startswith(("not run: ", "run by: ")) for step in self.steps)
        return self.language == "console" and not is_excused

    def commands(self) -> list[Command]:
        found: list[Command] = []
        for line in self.lines:
            if found and not found[-1].shown and found[-1].typed[-1].endswith("\\"):
                found[-1].typed.append(line)
            elif COMMAND.fullmatch(line):
                found.append(Command([line]))
            else:
                expect(found, "a console block must start with a command, such as `$ bored list`")
                found[-1].shown.append(line)
        expect(found, "the block has no command")
        return found


def blocks(page: list[str]) -> list[Block]:
    found: list[Block] = []
    steps: list[str] = []
    lines = enumerate([*page, "the end"])
    for number, line in lines:
        if comment := re.fullmatch(r" *<!-- *lab:(.*?)(-->)? *", line):
            steps.append(comment[1].strip())
            expect(comment[2] and STEP.fullmatch(steps[-1]), f"{number + 1}: unknown step: {line}")
        elif fence := re.fullmatch(r"( *)(```+) *(\w*).*", line):
            block = Block(number + 1, fence[3], fence[1], steps, [])
            for _, inner in lines:
                if inner.strip() == fence[2]:
                    break
                block.lines.append(inner.removeprefix(block.indent))
            else:
                raise Failure(f"{number + 1}: the block never ends")
            found.append(block)
            steps = []
        else:
            expect(not (steps and line.strip()), f"{number}: no block follows the lab's comment")
    return found


def screen(output: str) -> list[str]:
    """The lines that a terminal of any width shows in the end, without colors and progress bars."""
    rows, row, column = [""], 0, 0
    sequences = r"\x1b\[([\d;?]*) ?([@-~])|\x1b\].*?(?:\x07|\x1b\\)|([^\x1b\r\n]+|[\r\n])"
    for argument, letter, text in re.findall(sequences, output):
        if text == "\n":
            row += 1
            rows += [""] * (row + 1 - len(rows))
        elif text == "\r":
            column = 0
        elif text:
            rows[row] = rows[row][:column].ljust(column) + text + rows[row][column + len(text) :]
            column += len(text)
        elif letter == "A":
            row = max(0, row - int(argument or 1))
        elif letter in ("J", "K"):
            rows[row] = "" if argument == "2" else rows[row][:column]
            rows = rows[: row + 1] if letter == "J" else rows
    return "\n".join(text.rstrip() for text in rows).strip("\n").splitlines()


def masked(line: str, is_loose: bool = False) -> str:
    for name, pattern in MASKS + (LOOSE_MASKS if is_loose else ()):
        line = re.sub(pattern, f"<{name}>", line)
    return " ".join(line.split())


class Comparison:
    """Compares the lines that a page shows with those that a command has printed."""

    def __init__(self, shown: list[str], printed: list[str], is_loose: bool = False) -> None:
        self.shown, self.printed = (
            PROGRESS.sub("", "\n".join(lines)).strip("\n").splitlines()
            for lines in (shown, printed))
        self._shown, self._printed = (
            [masked(line, is_loose) for line in lines] for lines in (self.shown, self.printed))

    def _fits(self, shown: int, printed: int) -> bool:
        pattern, line = self._shown[shown], self._printed[printed]
        is_cut = pattern.endswith(OMITTED) and pattern != OMITTED
        return line.startswith(pattern[: -len(OMITTED)].rstrip()) if is_cut else line == pattern

    def pairs(self) -> list[tuple[str, str]] | None:
        """Each shown line with the printed line that it stands for; None if they differ."""
        # The pairs so far, by the number of printed lines that they account for.
        ways: dict[int, list[tuple[str, str]]] = {0: []}
        for index, line in enumerate(self.shown):
            if self._shown[index] == OMITTED and ways:
                ways = dict.fromkeys(range(min(ways), len(self.printed) + 1), ways[min(ways)])
            else:
                ways = {
                    count + 1: [*pairs, (line, self.printed[count])]
                    for count, pairs in ways.items()
                    if count < len(self.printed) and self._fits(index, count)
                }
        return ways.get(len(self.printed))

    def updated(self) -> list[str]:
        """The printed lines, shortened where the shown ones are."""
        cut = [index for index, line in enumerate(self._shown) if line.endswith(OMITTED)]
        keys, lines = list(self._printed), list(self.printed)
        for printed in range(len(lines)):
            for shown in [index for index in cut if self._fits(index, printed)][:1]:
                keys[printed], lines[printed] = self._shown[shown], self.shown[shown]
        result: list[str] = []
        matcher = difflib.SequenceMatcher(None, self._shown, keys, autojunk=False)
        for _, start, end, first, last in matcher.get_opcodes():
            result += shortened(lines[first:last], like=self.shown[start:end])
        return result


def shortened(lines: list[str], like: list[str]) -> list[str]:
    """Keeps as many lines before the first `...` and after the last as `like` has."""
    gaps = [index for index, line in enumerate(like) if line.strip() == OMITTED]
    if not gaps:
        return lines
    head, rest = lines[: gaps[0]], lines[gaps[0] :]
    count = max(0, len(rest) - (len(like) - 1 - gaps[-1]))
    middle, tail = rest[:count], rest[count:]
    # Between two gaps, a line is replaced by the most similar one.
    for line in like[gaps[0] : gaps[-1] + 1]:
        if line.strip() == OMITTED:
            head += [line] * (head[-1:] != [line])
        elif similar := difflib.get_close_matches(line, middle, 1):
            head += similar
            middle = middle[middle.index(similar[0]) + 1 :]
    return head + tail


class Tokens:
    """Translates between the codes, keys and IDs of a page and those of this run."""

    def __init__(self) -> None:
        self._real: dict[str, str] = {}
        self._latest: dict[str | None, str] = {}

    def learn(self, pairs: list[tuple[str, str]], printed: list[str]) -> None:
        for shown, real in pairs:
            for old, new in zip(TOKEN.finditer(shown), TOKEN.finditer(real), strict=False):
                self._real[old[0]] = new[0]
        for token in TOKEN.finditer("\n".join(printed)):
            if token.lastgroup != "id":
                self._latest[token.lastgroup] = token[0]

    def real(self, text: str) -> str:
        """A code or key that the page has not shown stands for the last that was printed."""
        return replaced(text, lambda t: self._real.get(t[0]) or self._latest.get(t.lastgroup))

    def shown(self, text: str) -> str:
        inverse = {real: shown for shown, real in self._real.items()}
        return replaced(text, lambda token: inverse.get(token[0]))


def replaced(text: str, replacement: Callable[[re.Match[str]], str | None]) -> str:
    return TOKEN.sub(lambda token: replacement(token) or token[0], text)
