"""Writes images.json: small image files with the hashes of the pixels that Pillow decodes, files
that must be refused, and the hashes of Pillow's resized images (PyPI: pillow 13).

Run with: python3 Tests/Vectors/images.py > Tests/Vectors/images.json
"""
import base64
import hashlib
import io
import json
import random
import struct
import zlib
from collections.abc import Iterator
from typing import Any

from PIL import Image, ImageOps

WIDTH, HEIGHT = 19, 11
ADAM7 = [(0, 0, 8, 8), (4, 0, 8, 8), (0, 4, 4, 8), (2, 0, 4, 4), (0, 2, 2, 4), (1, 0, 2, 2),
         (0, 1, 1, 2)]
# Each is a width and a height before and after. They cover both orders of the two passes.
RESIZINGS = [
    (64, 48, 32, 24), (64, 48, 23, 31), (17, 13, 50, 41), (40, 40, 90, 11), (40, 40, 11, 90),
    (30, 40, 25, 30), (30, 40, 25, 29), (33, 20, 33, 7), (33, 20, 9, 20), (33, 20, 33, 20),
    (1, 1, 5, 4), (50, 37, 1, 1), (6, 1500, 2, 64), (1500, 6, 512, 2), (400, 9, 700, 5),
]


def pattern(count: int) -> bytes:
    """Bytes that the Swift tests compute too. Most are 0 or 255, so that the filters overshoot."""
    return bytes(min(max((i * i * 7919 + i * 31) % 1021 - 383, 0), 255) for i in range(count))


def noise(mode: str, width: int = WIDTH, height: int = HEIGHT) -> Image.Image:
    data = random.Random(mode).randbytes(width * height * Image.getmodebands(mode))
    return Image.frombytes(mode, (width, height), data)


def saved(image: Image.Image, kind: str, **options: Any) -> bytes:
    file = io.BytesIO()
    image.save(file, kind, **options)
    return file.getvalue()


def exif(orientation: int, order: str = ">") -> bytes:
    entries = struct.pack(order + "HHHI4sHHIHHI", 2, 0x10F, 2, 4, b"Cam", 0x112, 3, 1, orientation,
                          0, 0)
    return (b"MM" if order == ">" else b"II") + struct.pack(order + "HI", 42, 8) + entries


def chunk(name: bytes, data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + name + data + struct.pack(">I", zlib.crc32(name + data))


def png(color: int, depth: int, interlaced: bool = False, before: bytes = b"", after: bytes = b"",
        size: tuple[int, int] = (WIDTH, HEIGHT), claimed: tuple[int, int] | None = None) -> bytes:
    """A PNG file of noise, since Pillow writes neither all bit depths nor interlaced files."""
    bits = depth * {0: 1, 2: 3, 3: 1, 4: 2, 6: 4}[color]
    source = random.Random(bits)
    rows = b""
    for x, y, x_step, y_step in ADAM7 if interlaced else [(0, 0, 1, 1)]:
        if count := len(range(x, size[0], x_step)):
            for _ in range(y, size[1], y_step):
                rows += bytes([source.randrange(5)]) + source.randbytes((count * bits + 7) // 8)
    header = struct.pack(">IIBBBBB", *(claimed or size), depth, color, 0, 0, interlaced)
    palette = chunk(b"PLTE", source.randbytes(3 << depth)) if color == 3 else b""
    return (b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", header) + palette + before
            + chunk(b"IDAT", zlib.compress(rows)) + after + chunk(b"IEND", b""))


def jpeg(mode: str = "RGB", **options: Any) -> bytes:
    return saved(noise(mode), "JPEG", optimize=True, **options)


def patched(file: bytes, marker: bytes, offset: int, new: bytes) -> bytes:
    start = file.index(marker) + offset
    return file[:start] + new + file[start + len(new):]


def animation(kind: str, first: Image.Image, **options: Any) -> bytes:
    return saved(first, kind, save_all=True, append_images=[Image.new("RGBA", first.size, "red")],
                 **options)


def logo(color: str) -> Image.Image:
    image = Image.new("RGBA", (WIDTH, HEIGHT))
    image.paste(color, (4, 2, 11, 7))
    return image


def bmp(depth: int, masks: tuple[int, ...] = (), height: int = HEIGHT) -> bytes:
    """A BMP file of noise, since Pillow writes neither bit fields nor top-down rows."""
    source = random.Random(depth)
    extra = struct.pack(f"<{len(masks)}I", *masks) if depth > 8 else source.randbytes(4 << depth)
    header = struct.pack("<IiiHHI20x", 56 if len(masks) == 4 else 40, WIDTH, height, 1, depth,
                         3 if masks else 0)
    rows = source.randbytes((WIDTH * depth + 31) // 32 * 4 * HEIGHT)
    return b"BM" + struct.pack("<8xI", 54 + len(extra)) + header + extra + rows


def jpeg_files() -> Iterator[tuple[str, bytes]]:
    for sampling in ("4:4:4", "4:2:2", "4:2:0"):
        yield sampling, jpeg(subsampling=sampling)
    yield "gray", jpeg("L")
    yield "RGB", jpeg(keep_rgb=True)
    yield "CMYK", jpeg("CMYK")
    yield "YCCK", patched(jpeg("CMYK"), b"Adobe", 11, b"\2")
    yield "progressive", jpeg(progressive=True)
    yield "restart markers", jpeg(restart_marker_blocks=1)
    yield "padding after the scan", jpeg()[:-2] + bytes(300) + b"\xff\xff\xd9"
    yield "stray bytes after the scan", jpeg()[:-2] + b"rest of a scan" * 9 + b"\xff\xd9"
    yield "stray bytes before a restart", jpeg(restart_marker_blocks=1).replace(
        b"\xff\xd0", bytes(range(1, 25)) + b"\xff\xd0", 1)
    yield "bytes between segments", jpeg().replace(b"\xff\xc0", b"stray" * 9 + b"\xff\xc0", 1)
    yield "a second image follows", jpeg() + jpeg("L")[:-9]
    yield "a thumbnail in EXIF", jpeg(exif=b"Exif\0\0" + exif(6) + saved(noise("L", 2, 2), "JPEG"))
    yield "unknown orientation", jpeg("L", exif=b"Exif\0\0" + exif(9))
    for orientation in range(1, 9):
        data = b"Exif\0\0" + exif(orientation, "<>"[orientation % 2])
        yield f"orientation {orientation}", jpeg("L", exif=data)


def png_files() -> Iterator[tuple[str, bytes]]:
    for color, depths in {0: (1, 2, 4, 8, 16), 2: (8, 16), 3: (1, 4, 8), 4: (8, 16),
                          6: (8, 16)}.items():
        for depth in depths:
            yield f"color type {color}, {depth} bits", png(color, depth, size=(11, 5))
    yield "interlaced", png(6, 8, True)
    yield "interlaced, 2 bits, rotated", png(0, 2, True, chunk(b"eXIf", exif(8)))
    yield "interlaced, with empty passes", png(2, 16, True, size=(3, 2))
    yield "one pixel", png(0, 8, size=(1, 1))
    yield "transparent palette", png(3, 4, before=chunk(b"tRNS", bytes(range(0, 250, 25))))
    yield "transparent color", saved(noise("RGB", 5, 3), "PNG",
                                     transparency=noise("RGB", 5, 3).getpixel((1, 1)))
    yield "gamma", png(0, 8, before=chunk(b"gAMA", struct.pack(">I", 100_000)))
    yield "EXIF at the end", png(0, 8, after=chunk(b"eXIf", exif(6)))
    yield "animated", animation("PNG", noise("RGBA", 5, 3))
    yield "no end chunk", png(2, 8)[:-12]
    yield "white on transparent", saved(logo("white"), "PNG")
    yield "black on transparent", saved(logo("black"), "PNG")
    yield "long screenshot", saved(Image.linear_gradient("L").resize((2, 100_000)), "PNG")


def webp_files() -> Iterator[tuple[str, bytes]]:
    yield "lossy", saved(noise("RGB"), "WEBP")
    yield "lossy with alpha", saved(noise("RGBA"), "WEBP")
    yield "lossless", saved(noise("RGBA"), "WEBP", lossless=True)
    yield "rotated", saved(noise("RGB"), "WEBP", exif=exif(6))
    yield "animated", animation("WEBP", noise("RGBA"))
    inset = Image.new("RGBA", (WIDTH, HEIGHT))
    inset.paste(noise("RGB", 7, 5), (4, 2))
    # Pillow leaves the rest of the canvas transparent only if the header has the alpha flag.
    yield "animated, with a small first frame", patched(
        animation("WEBP", inset, lossless=True), b"VP8X", 8, b"\x12")


def gif_files() -> Iterator[tuple[str, bytes]]:
    colors = noise("RGB", WIDTH, 23).quantize(37)
    yield "plain", saved(colors, "GIF", interlace=False)
    yield "interlaced", saved(colors, "GIF", interlace=True)
    yield "transparent", saved(colors, "GIF", transparency=3, comment="a" * 300)
    yield "animated", animation("GIF", noise("RGBA"))
    yield "no trailer", saved(colors, "GIF")[:-1]
    yield "white on transparent", saved(logo("white"), "GIF")
    yield "a canvas that is too small", patched(saved(colors, "GIF"), b"GIF8", 6, b"\2\0\2\0")
    yield "a small first frame", patched(saved(colors, "GIF", transparency=3), b"GIF8", 6, b"\x20")


def bmp_files() -> Iterator[tuple[str, bytes]]:
    for depth in (1, 4, 8, 16, 24, 32):
        yield f"{depth} bits", bmp(depth)
    yield "top-down", bmp(24, height=-HEIGHT)
    yield "5, 6 and 5 bits", bmp(16, (0xF800, 0x7E0, 0x1F))
    yield "alpha", bmp(32, (0xFF0000, 0xFF00, 0xFF, 0xFF000000))


def flawed_files() -> Iterator[tuple[str, bytes, bytes]]:
    """Files that break their standard but have all their pixels, each with its intact form."""
    endings = {"nothing": b"", "half a marker": b"\xff", "zeros": bytes(99),
               "a trailer": b"\0\0\1\nPanorama\xff\xc0\0\2\xff\x5a\xff\xd9",
               "the next frame": bytes(9) + jpeg("L")}
    for kind, file in ("sequential", jpeg()), ("progressive", jpeg(progressive=True)):
        for name, ending in endings.items():
            yield f"JPEG, {kind}, {name} for an end marker", file[:-2] + ending, file
    flat = (saved(Image.new("RGB", (8, 8), (level,) * 3), "JPEG") for level in range(256))
    file = next(each for each in flat if each[-3] == 0)
    yield "JPEG, a zero before the padding", file[:-2] + bytes(99), file
    file = saved(noise("RGB"), "JPEG")
    tables, scan = file.index(b"\xff\xc4"), file.index(b"\xff\xda")
    yield "JPEG, a video frame without tables", file[:tables] + file[scan:-2], file
    yield "JPEG, zeros in the scan header", patched(file, b"\xff\xda", 11, bytes(3))[:-2], file
    yield "JPEG, a segment of length 0", file[:2] + b"\xff\xe1\0\0" + file[2:], file
    file = png(0, 8)
    comment = chunk(b"tEXt", b"Title\0Noise")[:-4] + bytes(4)
    yield "PNG, a comment with a wrong checksum", png(0, 8, before=comment), file
    yield "PNG, zeros for an end chunk", file[:-12] + bytes(99), file
    file = saved(Image.frombytes("L", (20, 60), noise("L", 20, 20).tobytes() * 3), "PNG")
    narrow = chunk(b"IDAT", b"\x08\x1d" + file[43:-16])
    yield "PNG, a window that is too small", file[:33] + narrow + file[-12:], file


def decoded(name: str, file: bytes, like: bytes | None = None) -> dict[str, Any]:
    """Converts a file to RGB as transformers does, except that Pillow would clip 16-bit gray."""
    image = ImageOps.exif_transpose(Image.open(io.BytesIO(like or file)))
    if image.mode == "I;16":
        image = Image.frombytes("L", image.size, image.tobytes()[1::2])
    backdrop = "black" if name.endswith("white on transparent") else "white"
    image = Image.alpha_composite(Image.new("RGBA", image.size, backdrop), image.convert("RGBA"))
    return {"name": name, "file": base64.b64encode(file).decode(), "size": image.size,
            "hash": hashlib.sha256(image.convert("RGB").tobytes()).hexdigest()}


def refused() -> Iterator[tuple[str, bytes]]:
    """Files that must be refused, each with a part of the error message."""
    for kind in ("TIFF", "AVIF", "ICO", "QOI"):
        yield f"{kind} files", saved(noise("RGB", 16, 16), kind)[:64]
    yield "Compressed BMP files", patched(bmp(8), b"BM", 30, b"\1")
    yield "BMP image is truncated", bmp(24)[:-1]
    yield "GIF image is truncated", saved(noise("L"), "GIF")[:-2]
    yield "65535 x 65535 pixels", patched(saved(noise("L"), "GIF"), b"GIF8", 6, b"\xff" * 4)
    yield "JPEG 2000 files", saved(noise("RGB"), "JPEG2000")[:64]
    yield "HEIC files", b"\0\0\0\x18ftypheic\0\0\0\0mif1heic"
    yield "Video files", b"\0\0\0\x14ftypqt  \0\0\0\0qt  "
    yield "JPEG XL files", b"\xff\x0a\xfa\x1f"
    yield "PDF files", b"%PDF-1.7\n"
    yield "SVG files", b'\xef\xbb\xbf<?xml version="1.0"?>\n<svg width="1"/>'
    yield "a web page", b"\n<!DOCTYPE HTML><svg/>"
    yield "not in a known image format", b"BMW is a brand of cars."
    yield "is empty", b""
    frame = b"\xff\xc0"
    yield "Arithmetic-coded JPEG files", patched(jpeg("L"), frame, 1, b"\xc9")
    yield "12-bit JPEG files", patched(jpeg("L"), frame, 4, b"\x0c")
    yield "65000 x 65000 pixels", patched(jpeg("L"), frame, 5, struct.pack(">HH", 65000, 65000))
    yield "4294967295 x 4294967295 pixels", png(0, 1, claimed=(2**32 - 1, 2**32 - 1))
    yield "1 x 200001 pixels", png(0, 1, claimed=(1, 200_001))
    yield "16383 x 16383 pixels", patched(saved(noise("RGB"), "WEBP"), b"VP8 ", 14, b"\xff\x3f" * 2)
    yield "width or height is 0", png(0, 1, claimed=(0, 1))
    progressive = jpeg("L", progressive=True)
    empty_scan = progressive[progressive.index(b"\xff\xda"):][:10]
    yield "more than 100 scans", progressive.replace(empty_scan, empty_scan * 101)
    yield "premature end of data segment", jpeg()[:-30] + b"\xff\xd9"
    gray = jpeg("L")
    start = gray.index(frame)
    yield "a color channel is missing", (
        gray[:start + 3] + b"\x11" + gray[start + 4:start + 9] + b"\3\1\x11\0\2\x11\0\3\x11\0"
        + gray[start + 13:])
    yield "Not enough image data", png(0, 8, claimed=(WIDTH, 2 * HEIGHT))
    yield "CRC error", patched(png(3, 4), b"PLTE", 4, b"abc")
    yield "tRNS: CRC error", patched(png(3, 4, before=chunk(b"tRNS", b"abc")), b"tRNS", 4, b"x")
    yield "WebP image is corrupt", patched(saved(noise("RGB"), "WEBP", exif=exif(1)), b"VP8X", 12,
                                           b"\5")


def main() -> None:
    files = [decoded(f"{kind}, {name}", file)
             for kind, made in [("JPEG", jpeg_files), ("PNG", png_files), ("WebP", webp_files),
                                ("GIF", gif_files), ("BMP", bmp_files)]
             for name, file in made()]
    # Chunks that don't affect the pixels are never inflated, so their contents don't matter.
    bomb = b"name\0\0" + zlib.compress(bytes(9_000_000), 9)[:200]
    metadata = chunk(b"iCCP", bomb) + chunk(b"zTXt", bomb) + chunk(b"eXIf", b"MM\0*\xff\xff\xff\0")
    files.append(decoded("PNG, malformed metadata", png(0, 8, before=metadata), like=png(0, 8)))
    files += [decoded(*each) for each in flawed_files()]
    resized = []
    for width, height, *target in RESIZINGS:
        image = Image.frombytes("RGB", (width, height), pattern(3 * width * height))
        hashes = [hashlib.sha256(image.resize(target, Image.Resampling[name]).tobytes()).hexdigest()
                  for name in ("BILINEAR", "BICUBIC", "LANCZOS")]
        resized.append({"from": image.size, "to": target, "hashes": hashes})
    errors = [{"error": error, "file": base64.b64encode(file).decode()}
              for error, file in refused()]
    sections = [f'"{name}": [\n' + ",\n".join(map(json.dumps, cases)) + "\n]"
                for name, cases in [("decoded", files), ("refused", errors), ("resized", resized)]]
    print("{" + ",\n".join(sections) + "}")


if __name__ == "__main__":
    main()
