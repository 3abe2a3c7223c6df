/// Order in which queued output is written at the end of each iteration of the event loop. Each write may wake another
/// process or thread, and with few cores the first one woken runs first:
/// - Clients come before other nodes: they wait for an answer, while most messages to nodes only report a commit.
/// - Followers come before this node's own disk, because the way to their disks is longer by a network hop.
enum FlushOrder: Int, CaseIterable {
    case clients
    case peers
    case disk
}
