/// Queue of long jobs, such as comparisons of passwords. Few jobs run at a time, and clients take turns.
package final class ClientTurns {
    /// One job. It calls `done` when it has finished, even if the client has disconnected meanwhile.
    package typealias Piece = (_ done: @escaping () -> Void) -> Void

    private var waiting: [(link: ClientLink, pieces: [Piece])] = []
    /// Number of jobs that may still begin before one ends.
    private var room: Int
    private var isRunning = false

    package init(jobsAtOnce: Int = 1) { room = jobsAtOnce }

    /// Adds a job for `link`. If the client disconnects before the job begins, the job is dropped.
    package func add(_ link: ClientLink, _ piece: @escaping Piece) {
        if let place = waiting.firstIndex(where: { $0.link === link }) {
            waiting[place].pieces.append(piece)
        } else {
            waiting.append((link, [piece]))
        }
        run()
    }

    /// Runs the jobs in a loop, not by recursion: thousands of jobs may wait, and each may call `done` at once.
    private func run() {
        guard !isRunning else { return }
        isRunning = true
        defer { isRunning = false }
        while room > 0, let piece = next() {
            room -= 1
            piece { [weak self] in
                self?.room += 1
                self?.run()
            }
        }
    }

    private func next() -> Piece? {
        waiting.removeAll(where: \.link.isClosed)
        guard !waiting.isEmpty else { return nil }
        var client = waiting.removeFirst()
        let piece = client.pieces.removeFirst()
        if !client.pieces.isEmpty { waiting.append(client) }
        return piece
    }
}
