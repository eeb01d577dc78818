"""Writes tables.json: rows, and the files that Python's csv and json modules write for them."""

import csv
import io
import json
import random
from pathlib import Path

PIECES = ["a", "Zürich", " ", ",", ";", '"', "|", "\n", "😀", "[", "}", "\\", "'", "12"]
chance = random.Random(66)
ROWS = [
    {name: "x" + "".join(chance.choices(PIECES, k=chance.randrange(6))) for name in ("id", "text")}
    for _ in range(30)
] + [{"id": '"quoted"', "text": '"'}]


def delimited(delimiter: str, end: str, is_all_quoted: bool = False) -> str:
    text = io.StringIO()
    writer = csv.DictWriter(
        text, ["id", "text"], delimiter=delimiter, lineterminator=end,
        quoting=csv.QUOTE_ALL if is_all_quoted else csv.QUOTE_MINIMAL)
    writer.writeheader()
    writer.writerows(ROWS)
    return text.getvalue()


FILES = {
    "commas.csv": delimited(",", "\r\n"),
    "semicolons.csv": "\ufeff" + delimited(";", "\r\n"),
    "quoted.csv": delimited("|", "\n", is_all_quoted=True),
    "tabs.tsv": delimited("\t", "\n"),
    "lines.jsonl": "".join(json.dumps(row) + "\n" for row in ROWS),
    "array.json": json.dumps(ROWS, ensure_ascii=False),
    "indented.json": json.dumps(ROWS, indent=2),
}
Path(__file__).with_suffix(".json").write_text(json.dumps({"rows": ROWS, "files": FILES}) + "\n")
