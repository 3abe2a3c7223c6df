import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Reads the newest base backup and samples of its parts, and checks them as a restore does. A list cannot show that
/// objects are readable and intact. One object is in memory at a time.
struct RestoreCheck {
    /// Gets a description of the first damaged or missing object; nil if all are intact.
    typealias Completion = (String?) -> Void

    /// Number of parts that are drawn at random, besides the newest one.
    private static let randomParts = 3

    let timeline: TimelineID
    let base: BackupListing.Base
    unowned let requests: BackupRequests
    unowned let replica: Replica
    let giveUp: BackupRequests.GiveUp

    /// Also reads each part that replaces others in `sweep`. Damage counts only if a second reading finds it, too.
    func run(before sweep: BackupSweep, then: @escaping Completion) {
        let needed = sweep.settled.drop { $0.name.last < base.name.first }
        var samples = sweep.settled.filter { $0 == needed.last || sweep.covering.contains($0.name) }
        for _ in 0..<Self.randomParts where !needed.isEmpty {
            let part = needed[needed.startIndex + Int(replica.context.entropy.next() % UInt64(needed.count))]
            if !samples.contains(part) { samples.append(part) }
        }
        readAll(samples) { [samples] in $0 == nil ? then(nil) : readAll(samples, then: then) }
    }

    private func readAll(_ samples: [BackupListing.Part], then: @escaping Completion) {
        let decode = { @Sendable (bytes: ByteSlice) in Result { try BackupManifest(decoding: bytes) } }
        read(.manifest(base.name), size: base.manifestSize ?? 0, decode) { result in
            guard case .success(let manifest) = result, manifest.describes(base.name) else {
                return then(text(of: .manifest(base.name)))
            }
            readState(base.pieces[...], checksum: 0) { checksum in
                guard checksum == manifest.stateChecksum else {
                    return then("an intact state for the base backup at entry \(base.name.last)")
                }
                readParts(samples[...], then: then)
            }
        }
    }

    private func readState(_ pieces: ArraySlice<Range<UInt64>>, checksum: UInt32, then: @escaping (UInt32) -> Void) {
        guard let piece = pieces.first else { return then(checksum) }
        let object = BackupObject.state(base.name, offset: piece.lowerBound)
        read(object, size: UInt64(piece.count), { CRC32C.checksum($0, continuing: checksum) }) {
            readState(pieces.dropFirst(), checksum: $0, then: then)
        }
    }

    private func readParts(_ parts: ArraySlice<BackupListing.Part>, then: @escaping Completion) {
        guard let part = parts.first else { return then(nil) }
        let isWhole = { @Sendable (bytes: ByteSlice) in
            BackupReader.isWhole(part.name, BackupPart.find(in: bytes), byteCount: bytes.count)
        }
        read(.part(part.name), size: part.size, isWhole) {
            $0 ? readParts(parts.dropFirst(), then: then) : then(text(of: .part(part.name)))
        }
    }

    /// Runs `examine` beside the event loop. A missing object counts as an empty one.
    private func read<Value: Sendable>(
        _ object: BackupObject, size: UInt64, _ examine: @escaping @Sendable (ByteSlice) -> Value,
        then: @escaping (Value) -> Void
    ) {
        requests.get(object.name(in: timeline), count: max(Int(size), 1), giveUp: giveUp) { bytes in
            replica.compute({ examine(bytes ?? .empty) }, requests.unlessCancelled(then))
        }
    }

    private func text(of object: BackupObject) -> String { "an intact copy of the object \(object.name(in: timeline))" }
}
