import Testing

@testable import HoldfastSimulator

/// Histories of two messages with one id, for the queue and the stream of a run with dead letters.
struct MixedHistoryTests {
    /// An event is a letter, the number of a message, and for a queue the number of its moves:
    /// `c` confirm, `n` nack, `d` delivery, `f` delivery with the flag, `a` ack, `A` committed ack, `r` reject, and
    /// `s` read at the stream's next offset. `R` is a redrive. The message `x` is not committed, and `w` is not due.
    private func verdict(_ script: String, features: String) -> String {
        let choices = "features = stream dead-letters \(features); mixed.deduplicated = mixed-stream"
        let history = MixedHistory(
            plan: SimulationPlan(
                seed: 1, fixing: choices + "; mixed.streams-dead-letters = no; mixed-queue.max-length = 1"
            ).mixed)
        let events = script.split(separator: " ")
        for number in 0..<2 {
            _ = history.send(
                .init(
                    targets: [.queue, .stream], lane: "channel", due: events.contains("w\(number)") ? 1 : 0,
                    transaction: events.contains("T") ? "one" : nil, mayBeStored: !events.contains("x\(number)")))
        }
        for (offset, event) in events.enumerated() {
            if let wrong = apply(event, at: Int64(offset), to: history) { return String(wrong.prefix(2)) }
        }
        return String(history.audit()?.prefix(2) ?? "ok")
    }

    private func apply(_ event: Substring, at offset: Int64, to history: MixedHistory) -> String? {
        let digits = event.compactMap(\.wholeNumberValue) + [0, 0]
        let copy = MixedHistory.Copy(message: digits[0], home: event.first == "s" ? .stream : .queue, moves: digits[1])
        let subscription = MixedHistory.Subscription(channel: 1, since: history.nextTimestamp())
        switch event.first {
        case "c": history.confirm([copy.message])
        case "n": return history.refuse(copy.message)
        case "d", "f":
            return history.see(copy, reasons: copy.moves > 0 ? ["rejected"] : [], at: 0)
                ?? history.deliver(copy, to: subscription, isRedelivered: event.first == "f")
        case "a": history.ack(copy)
        case "A": return history.commitAck(of: copy)
        case "r": history.reject(copy)
        case "R": history.record(.redrive)
        case "s": return history.see(copy, at: 0) ?? history.read(copy, at: offset, in: .init(store: .stream))
        default: break
        }
        return nil
    }

    @Test(arguments: [
        "ok c0 d0 f0 a0 A0 s0", "ok c0 s0 d0 r0 d01 R d02 a02", "ok x0",
        "M1 c0 s0", "M1 c0 d0 a0", "M1 s0", "M1 c0 s0 d0", "M1 c0 s0 d0 r0", "M1 s0 d0 r0 d01 R", "M1 T s0 d0 a0",
        "M2 x0 d0", "M2 x0 s0",
        "M3 d0 d0", "M3 s0 s0", "M3 d0 a0 A0 f0", "M3 d0 r0 a0 A0 d01", "M3 d0 r0 d01 a0 A0", "M3 d0 r0 d01 f0",
        "M4 d1 d0", "M4 d0 a0 d1 a1 s1 s0",
        "M5 w0 d0",
        "M6 d01", "M6 d0 r0 d02",
    ])
    func aHistoryGetsItsVerdict(_ line: String) {
        #expect(verdict(String(line.dropFirst(3)), features: "") == line.prefix(2))
    }

    @Test(arguments: ["ok c0 c1 s0 d0 a0 d1 a1", "M1 c0 c1 s0 d0 a0", "M3 s0 s1"])
    func onlyTheStoreWithAWindowDropsADuplicate(_ line: String) {
        #expect(verdict(String(line.dropFirst(3)), features: "deduplication") == line.prefix(2))
    }

    @Test(arguments: ["ok n0 s0", "M2 n0 d0", "M2 d0 n0"]) func aRefusedMessageIsNotInTheFullQueue(_ line: String) {
        #expect(verdict(String(line.dropFirst(3)), features: "reject-publish") == line.prefix(2))
    }

    @Test func featuresMeetOnlyOnOneMessageThatAClientHasSeen() {
        let history = MixedHistory(plan: SimulationPlan(seed: 1, fixing: "features = kafka").mixed)
        for features in [[.kafka, .pop], [.grpc], [.spool, .retry]] as [Set<Feature>] {
            _ = history.send(.init(targets: [.topic], features: features))
        }
        for number in 0..<2 { #expect(history.see(.init(message: number, home: .topic), at: 0) == nil) }
        #expect(history.pairs.map(\.description) == ["kafka + pop"])
    }
}
