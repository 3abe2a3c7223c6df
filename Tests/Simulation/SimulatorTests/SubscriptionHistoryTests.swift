import HoldfastBroker
import HoldfastQueues
import Testing

@testable import HoldfastSimulator

/// Histories of the messages 0 and 1, with one event a second. A delivery hides its messages for 2.5 s.
struct SubscriptionHistoryTests {
    /// Events: `a01` gives both messages to the request a, and `A01` to its retry. `+a0` accepts message 0 with that
    /// request's receipt, `-a0` releases it, and `!a0` rejects it. `#0` is its dead letter, and `.` is a pause.
    /// `*a0` accepts in a batch. With `ordered-pop`, only the requests ask for order.
    private func verdict(_ script: String) -> String {
        var group = SubscriptionPlan.Group(kind: .rocketMQ, limit: 2, isOrdered: script.hasPrefix("ordered"))
        group.isOrderedByRequests = script.hasPrefix("ordered-pop")
        var history = SubscriptionHistory(group: group)
        history.subscriptions = [(0, 0)]
        history.messages = [0, 1].map { .init(place: .init(partition: 0, offset: $0), value: 7) }
        var counts = [0, 0]
        for (second, event) in script.split(separator: " ").enumerated() {
            let (time, token) = (UInt64(second) * 1_000_000, event.first(where: \.isLetter)?.hexDigitValue ?? 0)
            if event == "reset" { history.subscriptions.append((1, time)) }
            if event == "redrive" {
                history.onRedrive()
                history.deadLetterStarts[0] = Int64(history.deadLetters.count)
                counts = [0, 0]
            }
            if event == "forget" { counts = [0, 0] }
            let types: [Substring: AckType] = ["+": .accept, "*": .accept, "-": .release, "!": .reject]
            for number in event.compactMap(\.wholeNumberValue) {
                let (place, isRepeated) = (history.messages[number].place, event.contains(where: \.isUppercase))
                let held = history.deliveries.last { $0.place == place && $0.take.token == token }
                if let type = types[event.prefix(1)], let held {
                    history.acknowledgements.append(
                        .init(
                            delivery: held, type: type, sent: time, answer: (true, time + 1),
                            isInBatch: event.first == "*"))
                } else if event.hasPrefix("#") {
                    history.deadLetters.append(
                        .init(
                            place: place, value: 7, count: counts[number], isRejected: true, read: time,
                            position: (0, Int64(history.deadLetters.count))))
                } else {
                    if held == nil { counts[number] += 1 }
                    let take = SubscriptionHistory.Take(
                        token: token, sent: time, holdTime: 2_500_000, received: time + 1, isRepeated: isRepeated)
                    history.deliveries.append(.init(take: take, place: place, value: 7, count: counts[number]))
                }
            }
        }
        return String(history.audit()?.prefix { $0 != ":" } ?? "ok")
    }

    @Test(arguments: [
        "ok a01 A01 +a0 . b1 !b1 #1", "ok a01 -a01 b01 +b01 +a01", "ok ordered a01 -a01 b0 +b0 c1 +c1",
        "ok a01 +a0 !a1 #1 redrive b1 +b1", "ok a01 +a0 !a1 #1 redrive b1 !b1 #1", "C1 a01 +a0 !a1 #1 redrive",
        "C1 a01 +a0", "C1 a01 +a0 !a1", "C1 a0 A1 +a01",
        "C2 a01 +a01 . b1",
        "C3 a01 b01 +b01", "C3 a01 . . b01 +a01", "C3 a01 reset +a01", "C3 ordered a01 . . b0 +a1 +b0",
        "C4 a01 -a01 forget b01 +b01", "C4 a01 -a01 b01 -b01 c01 +c01", "C4 a01 +a0 !a1 #1 #1", "C4 a01 +a0 #1",
        "C5 ordered a1 +a1 b0 +b0", "T15 ordered-pop a1 +a1 b0 +b0", "T16 a01 *a01 . b1",
    ])
    func aHistoryGetsItsVerdict(_ line: String) {
        let parts = line.split(separator: " ", maxSplits: 1)
        #expect(verdict(String(parts[1])) == parts[0])
    }
}
