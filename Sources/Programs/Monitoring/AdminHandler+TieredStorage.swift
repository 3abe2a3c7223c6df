import HoldfastAdminCore
import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts

/// Alarms and metrics of tiered storage.
extension AdminHandler {
    /// Size of a topic's remote segments in bytes; nil without `remote.storage.enable`.
    package func remoteBytes(ofTopic number: UInt32) -> Int64? {
        let usage = broker.remoteUsage(ofTopic: number)
        return usage.topics > 0 ? usage.bytes : nil
    }

    /// Alarms about this node's access to remote segments.
    var remoteReadAlarms: [Alarm] {
        var alarms: [Alarm] = []
        if replica.continuousBackup == nil, broker.remoteUsage.topics > 0 {
            alarms.append(
                Alarm(
                    code: .bucketFails, node: localID,
                    text: "Node \(localID) has no bucket, but topics use tiered storage.",
                    advice: "Give the node the object-store settings of the cluster that wrote these topics."))
        }
        if let error = replica.reader.remoteSegments.lastingFailure {
            alarms.append(
                Alarm(
                    code: .remoteSegmentReadsFail, level: .red, node: localID,
                    text: "Node \(localID) cannot read from tiered storage: \(error).",
                    advice: "Fix the bucket, or put the object back. Consumers will wait without skipping any records.")
            )
        }
        return alarms
    }

    /// Alarms of the leader's uploads and sweeps.
    var tieredStorageAlarms: [Alarm] {
        guard let tiering = replica.continuousBackup?.tiering else { return [] }
        var alarms: [Alarm] = []
        if let error = tiering.lastingFailure {
            alarms.append(
                Alarm(
                    code: .remoteSegmentWritesFail, text: "Records cannot move to tiered storage: \(error).",
                    advice: "Fix the bucket before the disks fill up. The records stay on the disks until then."))
        }
        if let name = tiering.missing {
            let others =
                tiering.missingCount > 1 ? " and \((tiering.missingCount - 1).grouped) more remote segments" : ""
            alarms.append(
                Alarm(
                    code: .remoteSegmentMissing, level: .red,
                    text: "The bucket is missing \(name)\(others). A remote segment is the only copy of its records.",
                    advice: "Restore earlier versions of the objects, and remove lifecycle rules that delete them."))
        }
        return alarms
    }

    /// Adds nothing on a node without a bucket.
    func addTieredStorageMetrics(to page: inout MetricsPage) {
        guard let tiering = replica.continuousBackup?.tiering else { return }
        let usage = broker.remoteUsage
        page.gauge("holdfast_remote_segments", "remote segments in tiered storage", usage.remoteSegments)
        page.gauge("holdfast_remote_segment_bytes", "size of records only in tiered storage", usage.bytes)
        page.gauge(
            "holdfast_remote_segments_missing", "remote segments missing in the leader's last scan",
            tiering.missingCount)
        page.gauge(
            "holdfast_remote_segment_due_partitions", "partitions with records due for upload", tiering.duePartitions)
        page.counter(
            "holdfast_remote_segment_writes_total", "remote segments uploaded by this node", tiering.writtenSegments)
        page.counter(
            "holdfast_remote_segment_written_bytes_total", "bytes uploaded to tiered storage", tiering.writtenBytes)
        let reader = replica.reader.remoteSegments
        let reads = reader.metrics
        page.counter("holdfast_remote_segment_reads_total", "downloads from tiered storage", reads.requests)
        page.counter("holdfast_remote_segment_read_failures_total", "failed or corrupt downloads", reads.failures)
        page.counter(
            "holdfast_remote_segment_read_timeouts_total", "reads that timed out during a download", reads.timeouts)
        page.counter(
            "holdfast_remote_segment_downloaded_bytes_total", "bytes downloaded from tiered storage",
            reads.downloadedBytes)
        page.counter(
            "holdfast_remote_segment_served_bytes_total", "bytes served from remote segments", reads.servedBytes)
        page.gauge("holdfast_remote_segment_pending_reads", "active and queued downloads", reader.pendingCount)
        page.gauge("holdfast_remote_segment_cache_bytes", "memory used to cache remote segments", reader.cachedBytes)
    }
}
