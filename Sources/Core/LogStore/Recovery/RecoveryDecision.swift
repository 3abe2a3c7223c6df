/// State of the header at the offset where recovery expects an entry.
enum HeaderEvidence: CaseIterable {
    /// Header of the expected entry: checksum, salt, epoch, index, term and chain checksum are right.
    case intact
    /// No header, or a stale one: from an earlier use of the file, or of a truncated entry.
    case absent
    /// Remains of a header, or a valid header of this segment that belongs to another entry.
    case wrong
}

/// State of the payload of the expected entry.
enum PayloadEvidence: CaseIterable {
    case intact
    /// The checksum is wrong, or the file ends too early.
    case damaged
    /// Length and checksum of the payload are unknown, because there is no valid header.
    case unknown
}

/// Whether the header of a later entry follows in the segment.
enum SuccessorEvidence: CaseIterable {
    case none
    case found
}

/// Whether a later header, the next segment, the state file, a commit or a snapshot proves that the entry was durable.
enum MarkEvidence: CaseIterable {
    case none
    case flushed
}

enum RecoveryDecision: Equatable {
    case accept
    /// The log ends before this entry, of which there is no trace.
    case end
    /// The entry looks like an interrupted write. The log ends before it, and its bytes are marked as stale. If the
    /// entry may also be damaged and acknowledged (`TornTail`), the node rejoins.
    case cut
    /// Keep the entry as damaged. Its header tells where the next entry is.
    case damagedPayload
    /// Keep all entries before the next readable header as damaged, and continue at that header.
    case damagedHeader
    /// Keep this entry and the rest of the segment as missing: the entries were durable, and no trace of them is left.
    case missing
}

/// Decision table for each offset at which recovery expects an entry. A durable entry is never removed, however damaged
/// it is. An entry that was not durable is kept only if it is complete. Examples for entry 5, numbered as in `decide`:
/// 1. Entry 5 is complete. Accept it; `LogStore.open` makes it durable.
/// 2. Entry 5 is synced, then 6 is written. Later the payload of 5 is damaged. Keep 5: header 6 proves it was durable.
/// 3. The power fails during the write of entry 5. Its header is on the disk, but not all of its payload. Remove it.
/// 4. Entry 5 is synced, then 6 is written. Later the header of 5 is damaged. Keep 5 as damaged, and continue at 6.
/// 5. Entry 5 is synced, and the idle node records this in `term-and-vote`. Later 5 reads as zeros. Keep 5 as missing.
/// 6. Entries 5 and 6 are written together. Power fails when the disk has only the block with header 6. Remove both.
/// 7. Entry 5 was never written. A write to a wrong offset has left a copy of header 3 in its place. Remove it.
/// 8. Entry 5 was never written. Its place holds zeros, or remains of an earlier use. The log ends with entry 4.
enum RecoveryTable {
    /// Decides how to treat the expected entry. Nil for impossible evidence: an intact header with an unknown payload,
    /// or a known payload without a header.
    static func decide(
        header: HeaderEvidence, payload: PayloadEvidence, successor: SuccessorEvidence, mark: MarkEvidence
    ) -> RecoveryDecision? {
        return switch (header, payload, successor, mark) {
        case (.intact, .intact, _, _): .accept  // 1
        case (.intact, .damaged, _, .flushed): .damagedPayload  // 2
        case (.intact, .damaged, _, .none): .cut  // 3
        case (.absent, .unknown, .found, .flushed), (.wrong, .unknown, .found, .flushed): .damagedHeader  // 4
        case (.absent, .unknown, .none, .flushed), (.wrong, .unknown, .none, .flushed): .missing  // 5
        case (.absent, .unknown, .found, .none), (.wrong, .unknown, .found, .none): .cut  // 6
        case (.wrong, .unknown, .none, .none): .cut  // 7
        case (.absent, .unknown, .none, .none): .end  // 8
        case (.intact, .unknown, _, _), (.absent, .intact, _, _), (.absent, .damaged, _, _),
            (.wrong, .intact, _, _), (.wrong, .damaged, _, _):
            nil
        }
    }
}
