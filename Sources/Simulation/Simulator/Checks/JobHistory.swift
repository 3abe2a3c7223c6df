/// Records the jobs and results that a `JobWorker` has got, and checks the rule Q12 of `Testing/Simulator.md`.
struct JobHistory {
    private var jobs: Set<Int> = []
    private var results: Set<Int> = []

    var hasResults: Bool { !results.isEmpty }

    mutating func onJob(_ number: Int) { jobs.insert(number) }
    mutating func onResult(_ number: Int) { results.insert(number) }

    /// Describes a job whose result has not arrived; nil if there is none. The worker turns each job that comes again
    /// into a result, so a job that stays here is lost.
    func audit() -> String? {
        jobs.subtracting(results).min().map { "Q12: job \($0) does not come again, and has no result" }
    }
}
