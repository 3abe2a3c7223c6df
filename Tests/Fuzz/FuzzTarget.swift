import HoldfastBytes
import HoldfastTestSupport

/// A decoder, or a state machine behind decoders, as a function of bytes. It must never trap, hang, or use far more
/// memory than its input. `require` checks whatever else it promises.
struct FuzzTarget: Sendable {
    let name: String
    let summary: String
    /// Size of the longest input, in bytes.
    let maximumLength: Int
    /// Largest single allocation that an input may cause, in MiB.
    let allocationLimit: Int
    /// Valid inputs to begin with.
    let seeds: @Sendable () throws -> [ByteSlice]
    /// Runs one input. An error thrown here is a finding, so errors that only refuse the input must be caught inside.
    let run: @Sendable (ByteSlice) throws -> Void

    init(
        _ name: String, _ summary: String, maximumLength: Int = 4096, allocationLimit: Int = 4,
        seeds: @escaping @Sendable () throws -> [ByteSlice],
        run: @escaping @Sendable (ByteSlice) throws -> Void
    ) {
        self.name = name
        self.summary = summary
        self.maximumLength = maximumLength
        self.allocationLimit = allocationLimit
        self.seeds = seeds
        self.run = run
    }

    static let all: [FuzzTarget] = [
        kafkaRequest, kafkaResponse, kafkaSession, login, forwardedRequest, consumerProtocol, frameStream,
        recordBatch, compressedRecords, cleanedBatches, peerFrame, peerHandshake, voteFile, identity, memberships,
        segmentIndex, offsetIndex, snapshotFile, logRecovery, brokerCommand, brokerLog, brokerSnapshot,
        messageFilter, httpRequest, httpBody,
        httpResponse, adminRequest, json, configuration, peerAuthentication, amqpFrames, amqpTable, amqpMethod,
        amqpSession, queueSession, rocketMQFrame, rocketMQHeader, rocketMQSession, protobuf, grpcCalls, planted,
    ]

    /// A defect on purpose, to test the fuzzer itself: with coverage as its guide, it finds this in seconds. The target
    /// runs only if it is named.
    private static let planted = FuzzTarget(
        "planted", "a trap on purpose, to check that the fuzzer finds it",
        seeds: { [ByteSlice(utf8: "seed")] },
        run: { input in
            let isHit = input.count >= 8 && input[1] == 0x66 && input[3] == 0x75 && input[5] == 0x7a && input[7] == 0x21
            require(!isHit, "planted")
        })
}

/// Checks a promise of the code under test. A broken one is a finding, as a trap is.
func require(_ condition: Bool, _ promise: @autoclosure () -> String) {
    if !condition { fatalError("broken promise: \(promise())") }
}

/// Result of `body`, or nil if it refuses the input with an error.
func accepted<Value>(_ body: () throws -> Value) -> Value? {
    do {
        return try body()
    } catch {
        return nil
    }
}

extension ByteWriter {
    /// Bytes that `body` writes.
    static func bytes(_ body: (inout ByteWriter) -> Void) -> ByteSlice {
        var writer = ByteWriter()
        body(&writer)
        return writer.finish()
    }
}

extension ByteReader {
    /// Next byte as a number, for a choice of the target; 0 once the input is used up.
    mutating func choice() -> Int {
        guard remaining > 0 else { return 0 }
        defer { position += 1 }
        return Int(slice[position])
    }

    /// Next `count` bytes, or as many as are left.
    mutating func part(_ count: Int) -> ByteSlice {
        let part = slice.slice(position, min(count, remaining))
        position += part.count
        return part
    }

    /// Reads a length of two bytes, then that many bytes or as many as are left.
    mutating func counted() -> ByteSlice {
        let high = choice()
        return part(high << 8 | choice()).detached()
    }
}

extension ByteSlice {
    /// These bytes with their length in front, as `ByteReader.counted` reads them.
    var counted: ByteSlice {
        .joined([ByteSlice([UInt8(count >> 8 & 0xff), UInt8(count & 0xff)]), self])
    }
}
