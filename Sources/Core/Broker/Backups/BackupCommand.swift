import HoldfastBytes

/// Commands that change the `BackupState`.
package enum BackupCommand: Equatable, Sendable {
    case recordBackup(CompletedBackup)
    /// Begins the restore of a topic or queue, or replaces its progress.
    case saveRestore(RestoreProgress)
    /// Removes the progress of a topic's restore, and that of all deleted topics.
    case endRestore(topic: UInt32)
    /// Ends the `ExpiryHold`.
    case resumeExpiry
    case timeline(TimelineCommand)
}

extension BackupCommand {
    enum Kind: UInt8 {
        case recordBackup = 130
        case saveRestore, endRestore, resumeExpiry, timeline
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .recordBackup(let backup): writer.command(Kind.recordBackup, backup)
        case .saveRestore(let progress): writer.command(Kind.saveRestore, progress)
        case .endRestore(let topic): writer.command(Kind.endRestore, topic)
        case .resumeExpiry: writer.command(Kind.resumeExpiry)
        case .timeline(let command): writer.command(Kind.timeline, command)
        }
    }

    init(_ kind: Kind, from reader: inout ByteReader) throws(DecodeError) {
        switch kind {
        case .recordBackup: self = .recordBackup(try reader.read())
        case .saveRestore: self = .saveRestore(try reader.read())
        case .endRestore: self = .endRestore(topic: try reader.read())
        case .resumeExpiry: self = .resumeExpiry
        case .timeline: self = .timeline(try reader.read())
        }
    }
}
