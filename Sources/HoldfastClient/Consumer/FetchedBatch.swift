import HoldfastBytes
import HoldfastCompression
import HoldfastKafkaWire
import HoldfastRecords

/// A stored batch on its way to the loop.
package struct FetchedBatch: Sendable {
    let claim: PartitionClaim
    /// Nil if there are only offsets to pass, such as those of markers and aborted records.
    let header: RecordBatchHeader?
    var body: ByteSlice
    /// Offsets that the loop passes with this batch. It does not get records outside of them.
    var offsets: Range<Int64>
    /// Size in memory, in bytes.
    var cost: Int

    var isCompressed: Bool { header.map { $0.codec != CompressionCodec.none } ?? false }

    /// Checks the batches of a response, and appends those with the `wanted` offsets. Keeps those before an error.
    static func split(
        _ result: FetchResponse.Partition, of claim: PartitionClaim, wanted: Range<Int64>, into batches: inout [Self]
    ) throws(RecordError) {
        if wanted.isEmpty { return }
        var position = wanted.lowerBound
        try result.forEachBatch(from: position) { stored, header, isHidden in
            let next = min(header.lastOffset + 1, wanted.upperBound)
            if isHidden, let last = batches.indices.last {
                batches[last].offsets = batches[last].offsets.lowerBound..<next
                batches[last].cost += stored.count
            } else {
                batches.append(
                    Self(
                        claim: claim, header: isHidden ? nil : header, body: stored.dropFirst(RecordBatchHeader.size),
                        offsets: position..<next, cost: stored.count + MemoryLayout<Self>.stride))
            }
            position = next
            return position < wanted.upperBound
        }
    }

    /// Decompresses the first batches, until they have `budget` bytes or one fails.
    static func decompress(_ batches: [Self], budget: Int, limit: Int) -> (batches: [Self], error: HoldfastError?) {
        var opened = [Self]()
        var size = 0
        for var batch in batches where size < budget {
            if batch.isCompressed {
                guard let codec = batch.header?.codec else {
                    return (opened, batch.error(.unsupported, "has a codec that this client does not know"))
                }
                do { batch.body = try Compression.decompress(batch.body, codec, limit: limit) } catch {
                    if error == .damaged(codec) { return (opened, batch.error(.malformed, "has bad \(codec) data")) }
                    let problem =
                        error == .tooLarge(limit: limit)
                        ? "decompresses to more than \(limit) bytes; see maximumBatchBytes"
                        : "needs the package trait of \(codec)"
                    return (opened, batch.error(.unsupported, problem))
                }
                batch.cost = batch.body.storage.capacity + MemoryLayout<Self>.stride
            }
            size += batch.cost
            opened.append(batch)
        }
        return (opened, nil)
    }

    func error(_ code: HoldfastError.Code, _ problem: String) -> HoldfastError {
        HoldfastError(code, "the batch at offset \(offsets.lowerBound) of \(claim.name) \(problem)")
    }
}

/// Batches between the responses and the loop, in order. It decompresses them shortly before the loop needs them.
final class FetchBuffer {
    private let network: any ClientNetwork
    private let limit: Int
    private let batchLimit: Int
    private var stored = Deque<FetchedBatch>(), ready = Deque<FetchedBatch>()
    private var storedBytes = 0, readyBytes = 0
    /// Size of the batches that the loop has.
    private var lentBytes = 0
    private var isDecompressing = false
    /// Called after each decompression.
    var onChange: ((HoldfastError?) -> Void)?

    init(_ network: any ClientNetwork, _ settings: ConsumerSettings) {
        self.network = network
        limit = max(settings.bufferBytes, 8)
        batchLimit = max(settings.maximumBatchBytes, 0)
    }

    var bytes: Int { storedBytes + readyBytes + lentBytes }
    var isFull: Bool { bytes >= limit }
    var isEmpty: Bool { stored.isEmpty && ready.isEmpty }

    func append(_ batches: [FetchedBatch]) {
        stored.append(contentsOf: batches)
        storedBytes += batches.reduce(0) { $0 + $1.cost }
        advance()
    }

    /// Returns the next batches. The loop has finished the earlier ones.
    ///
    /// The batches of a partition come together, even from many small responses. So a loop that falls behind gets
    /// larger `ConsumedBatch`es, and catches up.
    func take() -> [FetchedBatch] {
        var taken = [[FetchedBatch]]()
        var places = [ObjectIdentifier: Int]()
        lentBytes = 0
        while lentBytes < limit / 4, let batch = ready.popFirst() {
            readyBytes = readyBytes - batch.cost
            lentBytes = lentBytes + batch.cost
            if let place = places[ObjectIdentifier(batch.claim)] {
                taken[place].append(batch)
            } else {
                places[ObjectIdentifier(batch.claim)] = taken.count
                taken.append([batch])
            }
        }
        advance()
        return taken.flatMap { $0 }
    }

    func close() {
        stored = []
        ready = []
        onChange = nil
    }

    private func promote(_ batch: FetchedBatch) {
        storedBytes -= stored.removeFirst().cost
        guard batch.claim.isActive else { return }
        readyBytes += batch.cost
        ready.append(batch)
    }

    private func advance() {
        guard !isDecompressing else { return }
        while let batch = stored.first, !batch.isCompressed || !batch.claim.isActive { promote(batch) }
        guard !stored.isEmpty, readyBytes + lentBytes < limit / 2 else { return }
        isDecompressing = true
        let batches = Array(stored.prefix(1024))
        let budget = min(limit / 8, limit / 2 - readyBytes - lentBytes)
        network.compute { [batchLimit] in
            FetchedBatch.decompress(batches, budget: budget, limit: batchLimit)
        } then: {
            [self] result in
            guard let onChange else { return }
            result.batches.forEach(promote)
            if result.error != nil {
                stored = []
                storedBytes = 0
            }
            isDecompressing = false
            advance()
            onChange(result.error)
        }
    }
}
