import HoldfastBytes
import HoldfastTestSupport
import Testing

struct ChunkedArrayTests {
    @Test func agreesWithAnArrayWhileItGrowsAndShrinks() {
        var random = SplitMix64(seed: 40)
        var (chunked, twin) = (ChunkedArray<Int>(), [Int]())
        for step in 0..<12_000 {
            let value = random.below(5_000)
            let (place, twinPlace) = (chunked.lowerBound { $0 < value }, twin.lowerBound { $0 < value })
            #expect(chunked.element(at: place) == twin.dropFirst(twinPlace).first)
            if random.happens(step < 4_000 ? 90 : 25) {
                chunked.insert(value, at: place)
                twin.insert(value, at: twinPlace)
            } else if twinPlace < twin.count {
                let next = chunked.remove(at: place)
                twin.remove(at: twinPlace)
                #expect(chunked.element(at: next) == twin.dropFirst(twinPlace).first)
            }
            guard step % 500 == 0 else { continue }
            #expect(Array(chunked) == twin && chunked.count == twin.count)
            #expect(Array(chunked.reversed()) == twin.reversed())
        }
    }

    @Test func textsAreOrderedByTheirBytes() {
        let texts = ["", "a", "abcdefgh", "abcdefgha", "abcdefghb", "abcdefgi", "b", "\u{e9}"].map { ByteString($0) }
        for (place, text) in texts.enumerated() {
            #expect(texts.map { text.compare($0).signum() } == texts.indices.map { (place - $0).signum() })
        }
    }
}
