"""Writes documents.json: small PDF files in base64 (PyPI: reportlab 5, pypdf 7, pillow 13).

Run with: python3 Tests/Vectors/documents.py > Tests/Vectors/documents.json
"""
import base64
import io
import json

from PIL import Image
from pypdf import PdfWriter
from pypdf.constants import UserAccessPermissions
from reportlab.pdfbase import cidfonts, pdfmetrics
from reportlab.pdfgen.canvas import Canvas


def written(*pages: tuple[str, str]) -> bytes:
    """Each page is a font, which is not embedded, and a line of text."""
    canvas = Canvas(None, invariant=True, pageCompression=False)
    for font, text in pages:
        if font != "Helvetica":
            pdfmetrics.registerFont(cidfonts.UnicodeCIDFont(font))
        canvas.setFont(font, 12)
        canvas.drawString(72, 720, text)
        canvas.showPage()
    return canvas.getpdfdata()


def joined(*files: bytes, password: str | None = None) -> bytes:
    writer, result = PdfWriter(), io.BytesIO()
    for file in files:
        writer.append(io.BytesIO(file))
    if password is not None:
        writer.encrypt(password, "owner", permissions_flag=UserAccessPermissions.PRINT)
    writer.write(result)
    return result.getvalue()


def main() -> None:
    letter = written(("Helvetica", "Dear Zoë,"), ("Helvetica", "Goodbye."))
    scan = io.BytesIO()
    Image.new("L", (8, 8)).save(scan, "PDF", creationDate=None, modDate=None)
    files = {
        "letter": letter,
        "asian": written(("STSong-Light", "你好世界"), ("HeiseiMin-W3", "こんにちは"),
                         ("HYSMyeongJo-Medium", "안녕하세요")),
        "scan": scan.getvalue(),
        "mixed": joined(letter, scan.getvalue()),
        "locked": joined(letter, password="secret"),
        "restricted": joined(letter, password=""),
    }
    print(json.dumps({name: base64.b64encode(file).decode() for name, file in files.items()},
                     indent=0))


if __name__ == "__main__":
    main()
