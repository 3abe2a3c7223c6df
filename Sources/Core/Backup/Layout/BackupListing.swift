import HoldfastBroker
import HoldfastPorts

/// The objects of one timeline, as a list of the store has shown them. Names of other kinds are ignored.
package struct BackupListing: Sendable {
    package struct Part: Equatable, Sendable {
        package let name: PartName
        /// Size in bytes.
        package let size: UInt64

        var hasRightSize: Bool { size == name.size ?? size }
    }

    package struct Base: Equatable, Sendable {
        package let name: BaseBackup
        /// Size of the manifest in bytes; nil while the base backup is being stored or deleted.
        package fileprivate(set) var manifestSize: UInt64?
        /// The bytes of the state that each `BackupObject.state` has, in the order of the list.
        package fileprivate(set) var pieces: [Range<UInt64>] = []

        init(name: BaseBackup) { self.name = name }

        /// The first object that the base backup lacks, or whose size is wrong; nil if it is complete.
        package var missing: BackupObject? {
            if manifestSize ?? 0 == 0 { return .manifest(name) }
            var next: UInt64 = 0
            for piece in pieces where piece.lowerBound == next { next = piece.upperBound }
            return next == name.stateLength ? nil : .state(name, offset: next)
        }
    }

    package let timeline: TimelineID
    package private(set) var baseBackups: [Base] = []
    package private(set) var parts: [Part] = []
    /// The remote segments, each with the size of its object in bytes.
    package private(set) var remoteSegments: [(id: RemoteSegmentID, size: UInt64)] = []
    /// Objects with a `RemovalList`. Two of them may have the same removal.
    package private(set) var removals: [Part] = []
    package private(set) var writers: [(id: WriterID, after: UInt64)] = []
    private(set) var probes: [UInt64] = []
    /// The newest remote segment that the timeline needs of each other timeline. See `RemoteSegmentClaims`.
    private(set) var claims: [RemoteSegmentID] = []
    /// Number and total size in bytes of all objects, also of the ignored ones.
    package private(set) var count = 0
    package private(set) var bytes: UInt64 = 0
    /// Time of the last put by the store's clock, in milliseconds since 1970; 0 without objects.
    package private(set) var modifiedMs: Int64 = 0
    /// Name of an object that cannot be read, because of its storage class; nil if there is none.
    package private(set) var archived: String?
    private var slots: [BaseBackup: Int] = [:]

    package init(_ timeline: TimelineID, _ objects: [StoredObject] = []) {
        self.timeline = timeline
        add(objects)
    }

    /// Adds the next page of the list.
    package mutating func add(_ objects: [StoredObject]) {
        for object in objects {
            let size = min(object.size, 1 << 40)
            count += 1
            if object.isArchived { archived = object.name }
            bytes &+= size
            modifiedMs = max(modifiedMs, object.modifiedMs)
            switch BackupObject(name: object.name, in: timeline) {
            case .manifest(let base): baseBackups[slot(of: base)].manifestSize = size
            case .state(let base, let offset):
                if offset < 1 << 62 { baseBackups[slot(of: base)].pieces.append(offset..<offset + size) }
            case .remoteSegment(let writer, let counter):
                remoteSegments.append((RemoteSegmentID(timeline: timeline, writer: writer, counter: counter), size))
            case .part(let name): parts.append(Part(name: name, size: size))
            case .removals(let name): removals.append(Part(name: name, size: size))
            case .writer(let id, let after): writers.append((id, after))
            case .probe(let token): probes.append(token)
            case .claim(let segment): claims.append(segment)
            case .marker, nil: break
            }
        }
    }

    /// Adds the next pages of the list, which were parsed on their own.
    mutating func add(_ later: BackupListing) {
        for base in later.baseBackups {
            let slot = slot(of: base.name)
            baseBackups[slot].manifestSize = baseBackups[slot].manifestSize ?? base.manifestSize
            baseBackups[slot].pieces += base.pieces
        }
        parts += later.parts
        remoteSegments += later.remoteSegments
        removals += later.removals
        writers += later.writers
        probes += later.probes
        claims += later.claims
        count += later.count
        archived = archived ?? later.archived
        bytes &+= later.bytes
        modifiedMs = max(modifiedMs, later.modifiedMs)
    }

    /// Whether the timeline has only the claims that `holdfast restore` stored. There is nothing to restore or verify.
    package var hasOnlyClaims: Bool { count > 0 && count == claims.count }

    /// Whether these are the remote segments that `holdfast backup prune` has left for other timelines.
    package var hasOnlyRemoteSegments: Bool { count > 0 && count == remoteSegments.count }

    package func base(_ name: BaseBackup) -> Base? { slots[name].map { baseBackups[$0] } }

    private mutating func slot(of base: BaseBackup) -> Int {
        if let slot = slots[base] { return slot }
        slots[base] = baseBackups.count
        baseBackups.append(Base(name: base))
        return baseBackups.count - 1
    }

    /// Whether another cluster, started from a clone of the volumes, has written to this timeline.
    ///
    /// An object is foreign if `state` does not know its writer, or if it has entries from after that writer was
    /// replaced. A deposed leader mistakes its successor for a clone, but cannot commit the switch to a new timeline.
    /// For a base backup without a manifest, only the writer is checked: its last entries may be relaxed ones that
    /// were lost in a power failure.
    package func hasForeignObjects(for state: BackupTimeline) -> Bool {
        let known = state.writers
        func isForeign(_ writer: WriterID, last: UInt64) -> Bool {
            if known.count == BackupTimeline.maximumWriters, writer.index < known[0].index { return false }
            guard let slot = known.lastIndex(of: writer) else { return true }
            return slot + 1 < known.count && last >= known[slot + 1].index
        }
        return writers.contains { isForeign($0.id, last: 0) }
            || baseBackups.contains { isForeign($0.name.writer, last: $0.manifestSize == nil ? 0 : $0.name.last) }
            || parts.contains { isForeign($0.name.writer, last: $0.name.last) }
            || remoteSegments.contains { isForeign($0.id.writer, last: 0) }
    }
}
