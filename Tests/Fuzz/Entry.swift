import Glibc
import HoldfastBytes
import HoldfastTestSupport

// The entry points of libFuzzer. FUZZ_TARGET names the target. With FUZZ_SEEDS the program only writes the target's
// seeds to that folder; with FUZZ_LIST it only prints the list of targets. FUZZ_UNTIMED switches the time budget off.

private let target: FuzzTarget = {
    let name = getenv("FUZZ_TARGET").map { String(cString: $0) } ?? ""
    guard let target = FuzzTarget.all.first(where: { $0.name == name }) else { fatalError("no target '\(name)'") }
    return target
}()

/// Size of the longest input, in bytes.
private let longestInput = 256 << 10
/// Longer inputs run, but stay out of the corpus. They would slow down all further search.
private let longestKeptInput = 16 << 10

// libFuzzer calls the entry points from one thread.
nonisolated(unsafe) private var meter = Meter(target.budget, isTimed: getenv("FUZZ_UNTIMED") == nil)
/// Processor time for making and running long inputs, in nanoseconds.
nonisolated(unsafe) private var timeOfLongInputs = 0

/// Entry point that libFuzzer calls once, before the first input.
@_cdecl("LLVMFuzzerInitialize")
public func initializeFuzzing(_ count: UnsafeMutableRawPointer?, _ words: UnsafeMutableRawPointer?) -> CInt {
    if getenv("FUZZ_LIST") != nil {
        for target in FuzzTarget.all {
            let mebibytes = target.budget.cost(ofLength: longestInput).bytes >> 20
            print("\(target.name)\t\(longestInput)\t\(mebibytes)\t\(target.summary)")
        }
        exit(0)
    }
    guard let folder = getenv("FUZZ_SEEDS") else { return 0 }
    do {
        for (number, seed) in try target.seeds().enumerated() {
            write(seed, to: "\(String(cString: folder))/seed-\(number)")
        }
    } catch {
        fatalError("seeds of \(target.name): \(error)")
    }
    exit(0)
}

private func write(_ bytes: ByteSlice, to path: String) {
    guard let file = fopen(path, "w") else { fatalError("\(path): errno \(errno)") }
    let written = bytes.withUnsafeBytes { fwrite($0.baseAddress, 1, $0.count, file) }
    guard written == bytes.count, fclose(file) == 0 else { fatalError("\(path): errno \(errno)") }
}

/// Entry point that libFuzzer calls for each input.
@_cdecl("LLVMFuzzerTestOneInput")
public func runOneInput(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let start = Cost.threadTime
    do {
        try meter.run(length: count) {
            // The copy has exactly the size of the input, so that the address sanitizer notices a read past its end.
            try target.run(ByteSlice(UnsafeBufferPointer(start: bytes, count: count)))
        }
    } catch {
        fatalError("\(target.name): \(error)")
    }
    guard count > longestKeptInput else { return 0 }
    timeOfLongInputs += Cost.threadTime - start
    return -1
}

@_silgen_name("LLVMFuzzerMutate")
private func mutateByDefault(_ bytes: UnsafeMutablePointer<UInt8>, _ count: Int, _ capacity: Int) -> Int

/// Changes an input in place, and returns its new length. Long fields get a fifth of the processor time.
@_cdecl("LLVMFuzzerCustomMutator")
public func mutate(_ bytes: UnsafeMutablePointer<UInt8>, _ count: Int, _ capacity: Int, _ seed: CUnsignedInt) -> Int {
    if target.hasTexts, count <= longestKeptInput, seed % 4 == 0, timeOfLongInputs < Cost.threadTime / 5 {
        let (start, input) = (Cost.threadTime, Array(UnsafeBufferPointer(start: bytes, count: count)))
        defer { timeOfLongInputs += Cost.threadTime - start }
        var random = SplitMix64(seed: UInt64(seed))
        let filling = LongField.fillings[Int(random.next() % UInt64(LongField.fillings.count))]
        if let output = LongField.insert(filling, into: input, &random), output.count <= capacity {
            bytes.update(from: output, count: output.count)
            return output.count
        }
    }
    return mutateByDefault(bytes, count, min(max(count, target.maximumLength), capacity))
}
