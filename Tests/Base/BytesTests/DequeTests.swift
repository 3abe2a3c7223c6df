import HoldfastBytes
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@Suite struct DequeTests {
    private final class Element {}

    @Test(.slow, arguments: 0..<8 as Range<UInt64>) func behavesLikeAnArray(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        var (deque, twin) = (Deque<Int>(), [Int]())
        for step in 0..<20_000 {
            // Phases of growth and of decline take the buffer through all its sizes.
            let grows = (random.next() % 8 == 0) == (step / 4000 % 2 == 1)
            switch (grows, random.next() % 3) {
            case (true, 0):
                deque.prepend(step)
                twin.insert(step, at: 0)
            case (true, _):
                deque.append(step)
                twin.append(step)
            case (false, 0): #expect(deque.popLast() == twin.popLast())
            case (false, _): #expect(deque.popFirst() == (twin.isEmpty ? nil : twin.removeFirst()))
            }
            guard step % 97 == 0, !twin.isEmpty else { continue }
            deque[twin.count / 2] += 1
            twin[twin.count / 2] += 1
            #expect(Array(deque) == twin)
        }
    }

    @Test func releasesAnElementWhileOthersStay() {
        var deque: Deque = [Element(), Element(), Element()]
        weak let first = deque.first
        weak let last = deque.last
        #expect(first != nil && last != nil)
        deque.removeFirst()
        _ = deque.popLast()
        #expect(first == nil && last == nil)
        #expect(deque.count == 1)
    }

    @Test func releasesItsElementsWhenTheyWrapAroundTheBuffer() {
        var deque: Deque = [Element(), Element()]
        deque.prepend(Element())
        let probes = deque.map { element in { [weak element] in element != nil } }
        var copy = deque
        copy.append(Element())
        deque.removeAll()
        #expect(probes.map { $0() } == [true, true, true] && copy.count == 4)
        copy.removeAll()
        #expect(probes.map { $0() } == [false, false, false])
    }

    @Test func shrinksAfterABurst() {
        var deque = Deque(0..<100_000)
        deque.removeFirst(99_990)
        #expect(Array(deque) == Array(99_990..<100_000))
        #expect(deque.capacity <= 1024)
    }

    @Test func aCopyIsIndependent() {
        var deque: Deque = [1, 2, 3, 4]
        let copy = deque
        deque.removeAll { $0 % 2 == 0 }
        deque[0] = 7
        #expect(Array(deque.takeAll()) == [7, 3])
        #expect(deque.isEmpty && Array(copy) == [1, 2, 3, 4])
    }
}
