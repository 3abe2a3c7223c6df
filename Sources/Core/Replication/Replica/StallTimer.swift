/// Measures for how long a thread has had work without finishing any.
struct StallTimer {
    private var pending = 0
    private var progressTick = 0

    mutating func onSubmitted(at tick: Int) {
        if pending == 0 { progressTick = tick }
        pending += 1
    }

    mutating func onFinished(at tick: Int) {
        pending -= 1
        progressTick = tick
    }

    func stalledTicks(at tick: Int) -> Int { pending > 0 ? tick - progressTick : 0 }
}
