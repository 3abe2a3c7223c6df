import Glibc

@_silgen_name("holdfast_take_peak_memory") private func takePeakMemory() -> Int

/// Processor time and memory that one input may take. Each is a constant plus a factor times the input's length.
///
/// The constants cover the set-up and short inputs full of items. The factors cover one long field. For comparison:
/// `String` needs 9 seconds to hash 250 KB of accents, which is 36 microseconds for each byte.
struct Budget: Sendable {
    private static let memoryPerByte = 256

    static let decoder = Budget(milliseconds: 200, nanosecondsPerByte: 3_000, mebibytes: 4)
    /// A decoder that may get its input in pieces of one byte.
    static let stream = Budget(milliseconds: 200, nanosecondsPerByte: 20_000, mebibytes: 4)
    /// A whole node or client.
    static let node = Budget(milliseconds: 1_000, nanosecondsPerByte: 5_000, mebibytes: 64)
    /// Code that decompresses batches. A few bytes can decompress to 32 MiB of zeros.
    static let decompression = Budget(milliseconds: 2_000, nanosecondsPerByte: 5_000, mebibytes: 192)

    let milliseconds: Int
    let nanosecondsPerByte: Int
    let mebibytes: Int

    func cost(ofLength length: Int) -> Cost {
        Cost(
            nanoseconds: milliseconds * 1_000_000 + nanosecondsPerByte * length,
            bytes: mebibytes << 20 + Self.memoryPerByte * length)
    }
}

/// Processor time of the thread, and the highest growth of its memory.
struct Cost {
    var nanoseconds = 0
    var bytes = 0

    /// Processor time that this thread has used, in nanoseconds. It stands still while other processes run.
    static var threadTime: Int {
        var time = timespec()
        guard clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time) == 0 else { fatalError("clock_gettime: errno \(errno)") }
        return time.tv_sec * 1_000_000_000 + time.tv_nsec
    }

    static func measure(_ work: () throws -> Void) rethrows -> Cost {
        _ = takePeakMemory()
        let start = threadTime
        try work()
        return Cost(nanoseconds: threadTime - start, bytes: takePeakMemory())
    }
}

/// Runs the inputs of one target, and terminates the process at one that exceeds the budget.
struct Meter {
    let budget: Budget
    /// Whether too much time is a finding. Too much memory always is.
    let isTimed: Bool
    /// Highest shares of the budget so far, in percent.
    private var highest = (time: -1, memory: -1)

    init(_ budget: Budget, isTimed: Bool) { (self.budget, self.isTimed) = (budget, isTimed) }

    mutating func run(length: Int, _ work: () throws -> Void) rethrows {
        let allowed = budget.cost(ofLength: length)
        let shares = { (cost: Cost) in
            (time: 100 * cost.nanoseconds / allowed.nanoseconds, memory: 100 * cost.bytes / allowed.bytes)
        }
        let first = try Cost.measure(work)
        guard shares(first).time > highest.time || shares(first).memory > highest.memory else { return }
        // The first run may have initialised global variables, or have met a busy machine. The cheaper run counts.
        let second = try Cost.measure(work)
        let cost = Cost(nanoseconds: min(first.nanoseconds, second.nanoseconds), bytes: min(first.bytes, second.bytes))
        highest = (max(highest.time, shares(cost).time), max(highest.memory, shares(cost).memory))
        print("budget used: \(highest.time)% of the time, \(highest.memory)% of the memory")
        fflush(nil)
        require(
            shares(cost).memory < 100,
            "memory budget: \(length) bytes took \(cost.bytes >> 10) KiB, and may take \(allowed.bytes >> 10)")
        require(
            shares(cost).time < 100 || !isTimed,
            "time budget: \(length) bytes took \(cost.nanoseconds / 1_000_000) ms, and may take "
                + "\(allowed.nanoseconds / 1_000_000)")
    }
}
