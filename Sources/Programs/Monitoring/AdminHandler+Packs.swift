import HoldfastAdminCore
import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts

/// Reports of the old records in the bucket.
extension AdminHandler {
    /// Size of a topic's packs in bytes; nil without `remote.storage.enable`.
    package func remoteBytes(ofTopic number: UInt32) -> Int64? {
        let usage = broker.remoteUsage(ofTopic: number)
        return usage.topics > 0 ? usage.bytes : nil
    }

    /// Alarms about this node's access to packs.
    var packReadAlarms: [Alarm] {
        var alarms: [Alarm] = []
        if replica.continuousBackup == nil, broker.remoteUsage.topics > 0 {
            alarms.append(
                Alarm(
                    code: .bucketFails, node: localID,
                    text: "Node \(localID) has no bucket, but topics keep their old records in one.",
                    advice: "Give the node the object-store settings of the cluster that has written these topics."))
        }
        if let error = replica.reader.packs.lastingFailure {
            alarms.append(
                Alarm(
                    code: .packReadsFail, level: .red, node: localID,
                    text: "Node \(localID) cannot read old records from the bucket: \(error).",
                    advice: "Repair the bucket, or put the object back. Consumers wait, and skip nothing."))
        }
        return alarms
    }

    /// Alarms of the leader's uploads and sweeps.
    var packAlarms: [Alarm] {
        guard let tiering = replica.continuousBackup?.tiering else { return [] }
        var alarms: [Alarm] = []
        if let error = tiering.lastingFailure {
            alarms.append(
                Alarm(
                    code: .packWritesFail, text: "Old records cannot move to the bucket: \(error).",
                    advice: "Repair the bucket before the disks fill up. The records stay on the disks until then."))
        }
        if let name = tiering.missing {
            let others = tiering.missingCount > 1 ? " and \(tiering.missingCount - 1) more packs" : ""
            alarms.append(
                Alarm(
                    code: .packMissing, level: .red,
                    text: "The bucket lacks \(name)\(others). A pack is the only copy of its records.",
                    advice: "Restore earlier versions of the objects, and remove lifecycle rules that delete them."))
        }
        return alarms
    }

    /// Adds nothing on a node without a bucket.
    func addPackMetrics(to page: inout MetricsPage) {
        guard let tiering = replica.continuousBackup?.tiering else { return }
        let usage = broker.remoteUsage
        page.gauge("holdfast_packs", "objects in the bucket with old records of topics", usage.packs)
        page.gauge("holdfast_pack_bytes", "size of the records that only the bucket has", usage.bytes)
        page.gauge("holdfast_packs_missing", "packs that the leader's last sweep has missed", tiering.missingCount)
        page.gauge("holdfast_pack_due_partitions", "partitions that wait for a pack", tiering.duePartitions)
        page.counter("holdfast_pack_writes_total", "packs that this node has stored", tiering.writtenPacks)
        page.counter("holdfast_pack_written_bytes_total", "size of these packs", tiering.writtenBytes)
        let reader = replica.reader.packs
        let reads = reader.metrics
        page.counter("holdfast_pack_reads_total", "downloads of pieces of packs", reads.requests)
        page.counter("holdfast_pack_read_failures_total", "downloads that have failed or were damaged", reads.failures)
        page.counter("holdfast_pack_read_timeouts_total", "readers that have given up a download", reads.timeouts)
        page.counter("holdfast_pack_downloaded_bytes_total", "bytes of the downloads", reads.downloadedBytes)
        page.counter("holdfast_pack_served_bytes_total", "bytes that readers have got from packs", reads.servedBytes)
        page.gauge("holdfast_pack_pending_reads", "downloads that are under way or wait", reader.pendingCount)
        page.gauge("holdfast_pack_cache_bytes", "memory for downloaded pieces of packs", reader.cachedBytes)
    }
}
