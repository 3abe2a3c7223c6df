import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// The parts of a snapshot file that the log store does not interpret: the configurations and the replicated state.
package enum SnapshotCodec {
    /// Encodes configurations. Layout: count u16, then for each configuration its index u64 and the payload of its
    /// entry.
    package static func encode(_ entries: [ConfigurationLog.Entry]) -> ByteSlice {
        var writer = ByteWriter()
        writer.uint16(UInt16(entries.count))
        for entry in entries {
            writer.uint64(entry.index)
            entry.configuration.encode(into: &writer)
        }
        return writer.finish()
    }

    static func decodeConfigurations(_ bytes: ByteSlice) throws(DecodeError) -> ConfigurationLog {
        var reader = ByteReader(bytes)
        let count = Int(try reader.uint16())
        try reader.requireElements(count, minimumSize: 14)
        var entries: [ConfigurationLog.Entry] = []
        for _ in 0..<count {
            let index = try reader.uint64()
            if let last = entries.last, index <= last.index {
                throw .badValue("configuration index", Int64(truncatingIfNeeded: index))
            }
            let configuration = try GroupConfiguration(reading: &reader)
            entries.append(ConfigurationLog.Entry(index: index, configuration: configuration))
        }
        try reader.requireEnd()
        guard !entries.isEmpty else { throw .badValue("configuration count", Int64(count)) }
        return ConfigurationLog(entries: entries)
    }

    /// Reads and verifies a whole snapshot file, and gives its state to `machine`. Blocks.
    static func load(
        _ snapshot: SnapshotMetadata, of log: LogStore, from disk: any Disk, _ settings: ReplicationSettings,
        into machine: any StateMachine
    ) throws(NodeError) -> ConfigurationLog {
        let job = log.snapshotLoadJob(snapshot)
        do {
            try job.work(disk)
        } catch {
            throw .disk(error)
        }
        guard let state = job.result else { throw .badSnapshot("\(snapshot.path): nothing was read") }
        func decoding<Value>(_ body: () throws(DecodeError) -> Value) throws(NodeError) -> Value {
            do { return try body() } catch { throw .badSnapshot("\(snapshot.path): \(error)") }
        }
        let history = try decoding { () throws(DecodeError) in try decodeConfigurations(snapshot.membership) }
        // Check the level first: the state of an unknown level cannot be decoded, and would look damaged.
        if let fault = settings.fault(at: history.newest.level) { throw fault }
        try decoding { () throws(DecodeError) in try machine.load(snapshot: state) }
        return history
    }
}
