import HoldfastBytes
import Testing

@testable import HoldfastAdminCore
@testable import HoldfastMonitoring

struct FindingListTests {
    private func finding(_ queue: ByteString, lost: Int64? = nil) -> Finding {
        Finding(
            code: .autoAck, subject: .init(kind: .queue, name: queue), client: "metrics-client", text: "\(queue)",
            fix: "", lost: lost)
    }

    @Test(
        arguments: [
            ("auto-ack", true), ("auto-ack:a:b.c", true), ("*:a*", true), ("auto-*:*b*c", true),
            ("missed\n*:*.c", true),
            ("auto-ack:a", false), ("auto-ack:", false), ("missed:*", false), ("*:metrics-*", false),
            ("*:a:b*b.c", false), ("", false),
        ] as [(ByteString, Bool)])
    func aRuleAcceptsACodeOrAName(rules: ByteString, isAccepted: Bool) throws {
        #expect(try AcceptedFindings(rules).contains(finding("a:b.c")) == isAccepted)
    }

    @Test func aMistypedCodeIsRefused() {
        #expect(throws: AdminError.self) { try AcceptedFindings("autoack") }
    }

    @Test func acceptedFindingsTakeNoRoom() throws {
        var list = FindingList(accepted: try AcceptedFindings("auto-ack:cache-*\nmissed"))
        for number in 0..<500 { list.add(finding("cache-\(number)")) }
        list.add(finding("payments"))
        list.cut(.missed)
        #expect(list.all.map(\.text) == ["payments"] && !list.isCut)
        list.cut(.autoAck)
        #expect(list.isCut)
    }

    @Test func aLossDisplacesARisk() throws {
        var list = FindingList(accepted: try AcceptedFindings(""))
        for number in 0..<500 { list.add(finding("cache-\(number)")) }
        list.add(finding("payments", lost: 1))
        #expect(list.all.count == FindingList.maximumPerCode && list.all.last?.text == "payments" && list.isCut)
    }
}
