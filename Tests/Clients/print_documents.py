"""Prints HTML with Chromium, and compares a server's text of each PDF file with the HTML's own.

    print_documents.py HOST:PORT
"""

import base64
import http.client
import json
import re
import sys
import unicodedata

from chromium import Browser

PROSE = """
<p>The committee met on Tuesday to review the extraordinary circumstances of the harvest, and agreed
that the difficulties of transportation should be documented before the winter.</p>
<p>Several members remembered that the northern road had been closed for 12 days in 2019. Nobody
could say who had paid for the repairs, or whether the <i>insurance</i> had ever answered.</p>"""
SYLLABLES = re.sub(r"(?<=[aeiou])(?=[^aeiou\W][aeiou])", "&shy;", PROSE)
HEBREW = """<p>החוזה נחתם ביום ראשון, והתשלום (1,250.50 שקלים) יועבר עד 15/03/2024 דרך Bank of
America בלבד. ההנחה היא 25% לכל לקוח שמשתמש ב-Linux או בגרסה 3.2 של התוכנה. האם זה ברור?</p>"""
ARABIC = """<p>تم توقيع العقد صباح يوم الأحد، لا يمكن إلغاء الاتفاق (المادة 12) إلا بعد دفع 1,250.50
إلى Bank of America قبل عام ٢٠٢٤. هل الخصم 25% لكل عميل؟</p>"""
STATEMENT = [
    "Date|Item|Paid in|Paid out|Balance", "3 May|Wages for April|900.00||1,900.00",
    "4 May|Rent||500.00|1,400.00", "5 May|Transfer to savings||120.00|1,280.00",
    "6 May|Interest|0.35||1,280.35",
]
PARTS = [
    "Part|Description|Count|Remark",
    "Valve|Controls the flow of water between the upper tank and the boiler, and closes when the "
    + "power fails|12|Order from the usual supplier before the end of June",
    "Pump|Small|300|",
    "Long flexible hose|Connects the pump with the valve, and is replaced every second year||Red",
]
PLANS = ["Feature|Free|Pro|Team", "Export|Yes|Yes|Yes", "SSO|||Yes", "API||Yes|Yes", "Ads|Yes||"]
RULED = "border=1 cellpadding=4 style='border-collapse: collapse'"
AMOUNTS = "<style>td:nth-child(n + 3) { text-align: right }</style>"
CODE = """def total(rows):
    result = 0      # the sum
    count = 0       # the rows
    for row in rows:
        if row.paid:
            result += row.amount

    return result"""


def table(rows: list[str], attributes: str = RULED, header: str = "th") -> str:
    tags = [header] + ["td"] * len(rows)
    lines = ["<tr>" + ("|" + row).replace("|", f"<{tag}>") for row, tag in zip(rows, tags)]
    return f"<table {attributes}>{''.join(lines)}</table>"


def styled(style: str, content: str) -> str:
    return f"<div style='{style}'>{content}</div>"


DOCUMENTS = {
    "hyphenation": styled("width: 9em", SYLLABLES),
    "two columns": "<h1>Minutes</h1>" + styled("columns: 2; text-align: justify", PROSE * 3),
    "three columns": styled("columns: 3", PROSE * 3),
    "narrow columns": styled("columns: 5; text-align: justify", PROSE * 3),
    "a table between paragraphs": AMOUNTS + PROSE + table(STATEMENT) + PROSE,
    "a table without padding": AMOUNTS + PROSE + table(STATEMENT, "") + PROSE,
    "a wide table": AMOUNTS + table(STATEMENT, "width=100% cellpadding=4"),
    "a table in a column": AMOUNTS + styled("columns: 2", PROSE + table(STATEMENT) + PROSE * 3),
    "a column that is empty on the second page": AMOUNTS + table(STATEMENT + STATEMENT[2:4] * 24),
    "only a header": PROSE + table(STATEMENT[:1]) + PROSE,
    "only numbers": table(["12|300", "7|45", "150|2"], "", "td") + PROSE
    + table(["12|300"], "border=1", "td") + PROSE + table(["Size|Count", "12|300"]),
    "an empty corner": table(["|Mon|Tue|Wed", "Ann|x||", "Bob|||x", "Cy|||", "||x|x"]),
    **{
        f"wrapped cells at the {place}": f"<style>td {{ vertical-align: {place} }}</style>"
        + PROSE + table(PARTS, RULED + " width=100%") + PROSE
        for place in ("top", "middle", "bottom")
    },
    "cells that span": f"""<table {RULED}><tr><th>Region<th colspan=2>Sales in 2023<th colspan=2>
        Sales in 2024<tr><td><th>Q1<th>Q2<th>Q1<th>Q2<tr><td>North<td>10<td><td>30<td>40
        <tr><td colspan=5>Figures below are estimates only<tr><td>South<td><td>21<td>31<td>41
        </table>""",
    **{
        f"two tables with {between} between them":
        table(PLANS, RULED[:-1] + "; width: 80%; text-align: center'", "td") + between
        + table(PARTS, RULED + " width=420", "td")
        for between in ("<h2>Parts</h2>", "<p>Table 2</p>", "<br>")
    },
    "superscripts": "<p>On the 1<sup>st</sup> day, 4 m<sup>2</sup> held 2<sup>n</sup> cells.</p>"
    + table(["Test|Value", "Platelets|10<sup>9</sup>/L", "Rate|5×10<sup>-3</sup>"]),
    "lists": f"<ul><li>Tea<li>Milk<ul><li>Whole<li>Skimmed</ul><li>{PROSE}</ul>",
    "Hebrew": f"<div dir=rtl>{HEBREW}"
    + table([
        "תאריך|פריט|זכות|חובה",
        "3 במאי|משכורת חודשית|900.00|",
        "4 במאי|מנוי Netflix||-55.90",
    ]),
    "Hebrew columns": "<div dir=rtl>" + styled("columns: 2", HEBREW * 2),
    "Arabic": f"<div dir=rtl>{ARABIC}"
    + table([
        "التاريخ|البند|دائن|مدين",
        "3 مايو|الراتب الشهري|900.00|",
        "4 مايو|اشتراك Netflix||٥٥",
    ]),
    "quotations": "<p>The sign said שלום עולם טוב and then (in Arabic) مرحبا بالعالم, twice.</p>",
    "Hindi": "<p>समिति की बैठक मंगलवार को हुई और किसानों की स्थिति पर विचार किया गया।</p>"
    + table(["नाम|राशि|शहर", "किरण|500|दिल्ली", "सीता||मुंबई"]),
    "Chinese and Japanese": "<p>几位成员记得北部公路在2019年关闭了12天。</p><p>委員会は火曜日に開かれた。</p>"
    + table(["日期|项目|收入|支出", "5月3日|工资|900|", "5月4日|房租||500"]),
    "code": f"{PROSE}<pre>{CODE}</pre>{PROSE}",
    **{
        f"a page turned by {angle} degrees": AMOUNTS
        + styled(f"rotate: {angle}deg; width: 600px; height: 600px", PROSE + table(STATEMENT))
        for angle in (90, 180, 270)
    },
}
STYLE = """<style>
    * { font-family: 'Liberation Serif', 'DejaVu Sans', 'Lohit Devanagari', 'WenQuanYi Micro Hei' }
    pre { font-family: 'DejaVu Sans Mono' }</style>"""
# Puts bars around cells and carets before exponents, and returns the text as the browser sees it.
MARKED_TEXT = """for (const raised of document.querySelectorAll('sup')) {
    if (raised.textContent != 'st') raised.prepend('^');
} for (const row of document.querySelectorAll('tr')) {
    const cells = [...row.cells].map(cell => cell.textContent + ' | '.repeat(cell.colSpan));
    row.innerHTML = '<td>| ' + cells.join('');
} document.body.innerText"""


def words(text: str) -> list[str]:
    return unicodedata.normalize("NFKC", text).split()


def extracted(address: str, file: bytes) -> str:
    link = http.client.HTTPConnection(address)
    link.request("POST", "/mesh/pdf", file, {"Content-Type": "application/pdf"})
    reply = json.load(link.getresponse())
    assert reply["text"].endswith("\f") and not reply["hasErrors"], reply
    return str(reply["text"])


def main(address: str) -> None:
    browser = Browser()
    texts, failures = {}, []
    try:
        tab = browser.tab()
        tab.go("data:text/html,<!doctype html>")
        for name, html in DOCUMENTS.items():
            tab.value(f"document.body.innerHTML = {json.dumps(STYLE + html)}")
            texts[name] = extracted(address, base64.b64decode(tab.call("Page.printToPDF")["data"]))
            expected = words(tab.value(MARKED_TEXT).replace("\xad", ""))
            if words(texts[name]) != expected:
                failures.append(f"{name} has\n{' '.join(expected)}\nbut gives\n{texts[name]}")
    finally:
        browser.close()
    assert not failures, "\n".join(failures)
    assert CODE in texts["code"], texts["code"]
    assert "Tea\nMilk\n  Whole\n  Skimmed\n" in texts["lists"], texts["lists"]
    assert texts["a column that is empty on the second page"].count("\f") == 2
    for name, text in texts.items():
        assert name == "code" or "  " not in "".join(map(str.strip, text.splitlines())), text


if __name__ == "__main__":
    main(*sys.argv[1:])
