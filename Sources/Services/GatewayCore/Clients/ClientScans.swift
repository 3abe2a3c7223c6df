import HoldfastAccess
import HoldfastBytes
import HoldfastNode
import HoldfastOperations

/// Runs the long loops of clients' requests in steps, with one budget for each turn of the event loop.
///
/// A loop runs at once while the budget lasts, so ordinary requests do not wait. The rest follows in later turns, where
/// hosts, users and their connections take turns. The loops of one connection run in order.
package final class ClientScans {
    private struct Scan {
        let advance: () -> Bool
        let done: (_ isComplete: Bool) -> Void
    }

    /// Budget of a turn: about 5 milliseconds. The last item may exceed it.
    package static let stepsPerTurn = 50_000
    /// Steps after which the next client has its turn.
    private static let stepsPerSlice = 10_000

    /// Unfinished scans by the number of their link.
    private var scans: [UInt64: Deque<Scan>] = [:]
    private var queue = FairQueue()
    /// Runs the slice that waits for the next turn.
    private var next: (() -> Void)?
    /// Steps that this turn has taken so far.
    package private(set) var spent = 0
    /// Number of turns that have left work for the next one.
    package private(set) var exhaustedTurns: UInt64 = 0

    package var isSpent: Bool { spent >= Self.stepsPerTurn }
    var hasWork: Bool { next != nil }

    package func isRunning(for link: ClientLink) -> Bool { !scans.isEmpty && scans[link.number] != nil }

    /// Counts work that the event loop has done for a client, inside a scan or not.
    package func charge(_ steps: Int) { spent += steps }

    /// Calls `advance` until it returns false, then `done`. Each call costs `Steps.item`, and may `charge` more. If the
    /// connection closes first, `done` gets false.
    package func run(
        for link: ClientLink, while advance: @escaping () -> Bool, then done: @escaping (_ isComplete: Bool) -> Void
    ) {
        let isFirst = scans[link.number] == nil
        scans[link.number, default: []].append(Scan(advance: advance, done: done))
        if isFirst { schedule(link) }
    }

    /// Calls `visit` for each of `items`, then `done`.
    package func run<Item>(
        for link: ClientLink, _ items: some Sequence<Item>, _ visit: @escaping (Item) -> Void,
        then done: @escaping (_ isComplete: Bool) -> Void
    ) {
        var rest = items.makeIterator()
        run(for: link, while: { rest.next().map(visit) != nil }, then: done)
    }

    /// Calls `work` after the link's scans, in a turn that has budget left. It is dropped if the connection closes.
    package func whenFree(_ link: ClientLink, _ work: @escaping () -> Void) {
        run(for: link, while: { false }, then: { if $0 { work() } })
    }

    private func schedule(_ link: ClientLink) {
        queue.add(link, user: link.client.user, outlivesLink: true) { [unowned self] done in
            let slice = { [unowned self] in
                runSlice(of: link)
                done()
            }
            if isSpent { next = slice } else { slice() }
        }
    }

    private func runSlice(of link: ClientLink) {
        guard let scan = scans[link.number]?.first else { return }
        let end = min(spent + Self.stepsPerSlice, Self.stepsPerTurn)
        while !link.isClosed {
            if spent >= end { return schedule(link) }
            spent += Steps.item
            if !scan.advance() { break }
        }
        _ = scans[link.number]?.popFirst()
        if scans[link.number]?.isEmpty == true { scans[link.number] = nil } else { schedule(link) }
        scan.done(!link.isClosed)
    }

    /// Renews the budget, and goes on with the pending scans.
    func endTurn() {
        spent = 0
        guard let slice = next.take() else { return }
        exhaustedTurns += 1
        slice()
    }

    func abandon() {
        scans = [:]
        queue = FairQueue()
        next = nil
    }
}
