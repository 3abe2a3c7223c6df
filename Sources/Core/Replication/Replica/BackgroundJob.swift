/// Kind of work that runs beside the event loop. The raw value is its name in alarms.
package enum BackgroundJob: String, CaseIterable, Sendable {
    case logFiles = "preparing spare files and segment indexes"
    case offsetIndex = "building offset indexes"
    case entryPositions = "reading segment indexes"
    case snapshot = "writing snapshots"
    case snapshotTransfer = "transferring snapshots"
    case deletion = "deleting old files"
    case scrub = "checking files for damage"
    case fileCheck = "looking for deleted files"
    case repair = "repairing segments"
    case bootMarker = "writing boot markers"
    case freeSpace = "reading the free space"
    case backup = "preparing backups"
    case comparison = "comparing states"
    case computation = "processing records"
}
