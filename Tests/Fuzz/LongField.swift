import HoldfastTestSupport

/// A mutation that makes one text in an input very long. Quadratic work shows only then, and libFuzzer's own mutations
/// never get there, because they break the lengths in front of the text.
///
/// The mutation knows no format. It guesses which numbers are lengths, and the decoder refuses a wrong guess.
enum LongField {
    /// The short ones fit into a Kafka string.
    static let fillings = [accents(32_000), accents(250_000), letters(32_000), letters(250_000)].map { Array($0.utf8) }

    /// One letter with many accents above it, and then many below it. `String` sorts them in quadratic time.
    static func accents(_ size: Int) -> String {
        "a" + String(repeating: "\u{301}", count: size / 4) + String(repeating: "\u{316}", count: size / 4)
    }

    private static func letters(_ size: Int) -> String { String(repeating: "a", count: size) }

    /// Inserts `filling` before one word of the input. Returns nil if the input has no word.
    static func insert(_ filling: [UInt8], into input: [UInt8], _ random: inout SplitMix64) -> [UInt8]? {
        let words = input.indices.filter { isLetter(input[$0]) && ($0 == 0 || !isLetter(input[$0 - 1])) }
        guard let word = words.randomElement(using: &random) else { return nil }
        var (output, end) = (input, word)
        output.insert(contentsOf: filling, at: word)
        // The word's own length may be a varint. Those in record batches count in steps of 2.
        if word > 0, input[word - 1] < 0x80, Bool.random(using: &random) {
            end -= 1
            let step = Bool.random(using: &random) ? 1 : 2
            output.replaceSubrange(end..<word, with: varint(Int(input[end]) + step * filling.count))
        }
        // Any other length has 2 or 4 bytes, and reaches from its place to behind the start of the word.
        while end >= 2 {
            let width = end >= 4 && input[end - 4] == 0 && input[end - 3] == 0 && !isRare(&random) ? 4 : 2
            let length = Int(input[end - 2]) << 8 | Int(input[end - 1])
            guard end + length > word, end + length <= input.count, !isRare(&random) else {
                end -= 1
                continue
            }
            let grown = length + output.count - input.count
            output.replaceSubrange(end - width..<end, with: width == 4 ? bigEndian(grown, 4) : prefix(counting: grown))
            end -= width
        }
        return output
    }

    /// The length as `ByteReader.counted` reads it.
    static func prefix(counting length: Int) -> [UInt8] {
        length < 0xffff ? bigEndian(length, 2) : [0xff, 0xff] + bigEndian(length, 4)
    }

    private static func isLetter(_ byte: UInt8) -> Bool { (byte | 0x20) &- UInt8(ascii: "a") < 26 }
    private static func isRare(_ random: inout SplitMix64) -> Bool { random.next() % 6 == 0 }

    private static func bigEndian(_ number: Int, _ width: Int) -> [UInt8] {
        (0..<width).reversed().map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
    }

    private static func varint(_ number: Int) -> [UInt8] {
        number < 0x80 ? [UInt8(number)] : [UInt8(number & 0x7f | 0x80)] + varint(number >> 7)
    }
}
