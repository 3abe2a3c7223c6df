/// Measures for how long work has been pending without progress. Several threads may do it in any order, and newer
/// jobs must not hide one that hangs. So only the jobs that were pending at the start of a round count as progress, and
/// the round ends when they are all finished.
struct StallTimer {
    private var pending = 0
    private var lastToken: UInt64 = 0
    private var round = (pending: 0, lastToken: UInt64(0))
    private var progressTick = 0

    /// Tokens must increase.
    mutating func onSubmitted(_ token: UInt64, at tick: Int) {
        pending += 1
        lastToken = token
        if round.pending == 0 { beginRound(at: tick) }
    }

    mutating func onFinished(_ token: UInt64, at tick: Int) {
        pending -= 1
        guard token <= round.lastToken else { return }
        round.pending -= 1
        progressTick = tick
        if round.pending == 0 { beginRound(at: tick) }
    }

    func stalledTicks(at tick: Int) -> Int { pending > 0 ? tick - progressTick : 0 }

    private mutating func beginRound(at tick: Int) {
        round = (pending, lastToken)
        progressTick = tick
    }
}
