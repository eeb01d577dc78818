/// What layout has to know about the scripts of the world.
extension Unicode.Scalar {
    var isLetter: Bool { isASCII ? (0x61...0x7A).contains(value | 0x20) : properties.isAlphabetic }
    var isDigit: Bool {
        isASCII ? (0x30...0x39).contains(value) : properties.generalCategory == .decimalNumber
    }
    var isMark: Bool { !isASCII && properties.isGraphemeExtend }

    /// Whether it is in one of the blocks that Unicode reserves for right-to-left scripts.
    var isRightToLeft: Bool {
        switch value {
        case 0x590...0x8FF, 0xFB1D...0xFDFF, 0xFE70...0xFEFE, 0x10800...0x10FFF, 0x1E800...0x1EFFF:
            true
        default: false
        }
    }

    var isHebrew: Bool { (0x590...0x5FF).contains(value) || (0xFB1D...0xFB4F).contains(value) }
    var isHangul: Bool { (0xAC00...0xD7A3).contains(value) }

    /// Whether it belongs to Chinese, Japanese or Korean, whose characters are square.
    var isWide: Bool {
        switch value {
        case 0x2E80...0x9FFF, 0xF900...0xFAFF, 0xFE10...0xFE4F, 0xFF01...0xFF60, 0x20000...0x3FFFF:
            true
        default: isHangul
        }
    }

    /// Whether its script has no spaces between words: Chinese, Japanese, Thai or Lao.
    var needsNoSpace: Bool { isWide && !isHangul || (0xE00...0xEFF).contains(value) }
}
