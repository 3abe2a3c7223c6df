import HoldfastBytes
import HoldfastReports
import Testing

@testable import HoldfastMonitoring

struct BrokenLinkTests {
    /// Status of one of the nodes 1 to 3. It cannot reach `unreachable` and `cut`.
    private func status(
        _ node: Int64, unreachable: [Int64] = [], cut: [Int64] = [], uptime: Int64 = 60_000
    ) -> (node: Int64, status: Report<StatusFields>) {
        let links = (1...3 as ClosedRange<Int64>).filter { $0 != node }.map { other -> Report<LinkFields> in
            [\.node: other, \.reachable: !(unreachable + cut).contains(other), \.cut: cut.contains(other)]
        }
        return (node, [\.links: links, \.uptimeMilliseconds: uptime])
    }

    private func texts(_ statuses: (node: Int64, status: Report<StatusFields>)...) -> [String] {
        BrokenLink.find(in: statuses).map(\.text)
    }

    @Test func aLinkIsNamedOnceWithItsDirections() {
        #expect(texts(status(1), status(2), status(3)) == [])
        #expect(
            texts(status(1, unreachable: [2]), status(2, unreachable: [1, 3]), status(3)) == [
                "The link between nodes 1 and 2 is broken.", "The link from node 3 to node 2 is broken.",
            ])
    }

    @Test func aNodeThatIsDownOrHasJustStartedHasNoBrokenLinks() {
        #expect(texts(status(1, unreachable: [3]), status(2, unreachable: [3])) == [])
        #expect(texts(status(1), status(2, unreachable: [3]), status(3, unreachable: [2], uptime: 500)) == [])
    }

    @Test func aCutIsNamedEvenIfItsSenderDoesNotAnswer() {
        let found = BrokenLink.find(in: [status(1, cut: [3], uptime: 0)])
        #expect(found == [BrokenLink(sender: 3, receiver: 1, isBothWays: false, isCut: true)])
    }

}
