"""Writes pairing.json from the text of "Pairing" in Protocol.md, with ristretto255 in plain integers
(RFC 9496). Each side draws its secrets from a seed, as "Cryptography" describes."""

import hashlib
import hmac
import json
from pathlib import Path

from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from fields import blake, blob, u16, u64

P = 2**255 - 19
D = -121665 * pow(121666, -1, P) % P
ROOT_OF_MINUS_ONE = pow(2, (P - 1) // 4, P)


def absolute(x):
    return -x % P if x % P % 2 else x % P


def root_of_ratio(u, v):
    """Whether u/v is a square, and the even root of it or else of it times the root of -1."""
    ratio = u * pow(v, P - 2, P) % P
    is_square = pow(ratio, (P - 1) // 2, P) != P - 1
    square = ratio if is_square else ratio * ROOT_OF_MINUS_ONE % P
    root = pow(square, (P + 3) // 8, P)
    return is_square, absolute(root if root * root % P == square else root * ROOT_OF_MINUS_ONE)


def add(one, other):
    (x1, y1), (x2, y2) = one, other
    t = D * x1 * x2 * y1 * y2
    return (x1 * y2 + y1 * x2) * pow(1 + t, -1, P) % P, (y1 * y2 + x1 * x2) * pow(1 - t, -1, P) % P


def multiply(randomness, point):
    product = (0, 1)
    for bit in f"{int.from_bytes(randomness, 'little') % 2**252:b}":
        product = add(product, product)
        if bit == "1":
            product = add(product, point)
    return product


def encode(point):
    x, y = point
    u1, u2 = (1 - y * y) % P, x * y % P
    inverse_root = root_of_ratio(1, u1 * u2 * u2)[1]
    denominator = inverse_root * u2
    if u2 % 2:
        x, y = y * ROOT_OF_MINUS_ONE % P, x * ROOT_OF_MINUS_ONE % P
        denominator = inverse_root * u1 * root_of_ratio(1, -1 - D)[1]
    return absolute(denominator * (1 + y if x % 2 else 1 - y)).to_bytes(32, "little")


def elligator(half):
    r = ROOT_OF_MINUS_ONE * (t := int.from_bytes(half, "little") % 2**255) ** 2 % P
    v = (-1 - r * D) * (r + D)
    is_square, s = root_of_ratio((r + 1) * (1 - D * D), v)
    s, c = (s, -1) if is_square else (-absolute(s * t), r)
    # The RFC's constant is the odd root.
    w = (c * (r - 1) * (D - 1) ** 2 - v) * -root_of_ratio(-D - 1, 1)[1]
    return 2 * s * v * pow(w, -1, P) % P, (1 - s * s) * pow(1 + s * s, -1, P) % P


def lv(*parts):
    return b"".join(map(blob, parts))


def sha512(data):
    return hashlib.sha512(data).digest()


def mac(key, data):
    return hmac.digest(key, data, "sha256")


def draws(seed):
    while True:
        yield blake(seed + u64(1), "bored entropy")
        seed = blake(seed + u64(0), "bored entropy")


def number(drawn):
    return int.from_bytes(drawn[:8], "big")


def header(kind):
    return bytes([kind, 1, 0, 0])


INVITER_SEED, JOINER_SEED, PAYLOAD = bytes([1]) * 32, bytes([2]) * 32, b"an invite code's bytes"
# The joiner is at 192.168.1.3:40000.
ADDRESS = bytes([4]) + bytes(10) + bytes([255, 255, 192, 168, 1, 3]) + u16(40_000)
inviter, joiner = draws(INVITER_SEED), draws(JOINER_SEED)
selector = number(next(inviter)) % 10**4
digits = f"{selector:04}{number(next(inviter)) % 10**8:08}".encode()
offer_id, offer_key = u64(number(next(inviter))), next(inviter)
described = offer_id + blake(b"home", "bored swarm")[:4]
nonce, yb = next(joiner)[:16], next(joiner)
cookie = mac(offer_key, b"\0" + nonce + ADDRESS)[:16]
ya, sid = mac(offer_key, b"\1" + cookie), nonce + cookie

hashed = sha512(lv(b"CPaceRistretto255", digits, bytes(96), b"BoredMesh pairing 1", sid))
g = add(elligator(hashed[:32]), elligator(hashed[32:]))
share_a, share_b = encode(multiply(ya, g)), encode(multiply(yb, g))
k = encode(multiply(ya, multiply(yb, g)))
isk = sha512(lv(b"CPaceRistretto255_ISK", sid, k, share_a, described, share_b, b""))
tag = mac(sha512(b"CPaceMac" + sid + isk), lv(share_b, b""))
sealed = ChaCha20Poly1305(mac(isk, b"bored grant")).encrypt(bytes(12), PAYLOAD, header(11) + cookie)
VECTORS = {
    "inviterSeed": INVITER_SEED,
    "joinerSeed": JOINER_SEED,
    "digits": digits,
    "payload": PAYLOAD,
    "ya": ya,
    "yb": yb,
    "g": encode(g),
    "ISK": isk,
    "request": header(8) + nonce + u16(selector) + bytes(58),
    "offer": header(9) + nonce + described + cookie + share_a,
    "proof": header(10) + nonce + u16(selector) + cookie + share_b + tag,
    "grant": header(11) + cookie + sealed,
    "refusal": header(12) + nonce + offer_id + bytes([3]),
}
text = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(text + "\n")
