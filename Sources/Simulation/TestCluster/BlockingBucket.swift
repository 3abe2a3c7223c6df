import HoldfastBackup
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastSimulatedIO

/// A `SimulatedBucket` as a command sees it. Each request takes effect at once, without the bucket's faults.
package final class BlockingBucket: BlockingStore {
    package let bucket: SimulatedBucket
    /// Runs before each request, with the name of its object or its prefix. It may change the bucket, or throw.
    package var beforeRequest: (SimulatedBucket.Operation, String) throws(ObjectStoreError) -> Void = { _, _ in }
    /// Gets the maximum number of bytes of each download that begins.
    package var onDownload: (Int) -> Void = { _ in }

    package init(_ bucket: SimulatedBucket) { self.bucket = bucket }

    package func list(prefix: String) throws(ObjectStoreError) -> [StoredObject] {
        try beforeRequest(.list, prefix)
        return bucket.names.filter { $0.hasPrefix(prefix) }.map {
            StoredObject(name: $0, size: UInt64(bucket.contents($0)?.count ?? 0), modifiedMs: 0)
        }
    }

    package func startDownload(_ name: String, count: Int) -> Download {
        onDownload(count)
        return { [self] in
            try beforeRequest(.get, name)
            guard let bytes = bucket.contents(name) else { throw ObjectStoreError(.notFound, "\(name) does not exist") }
            return bytes.slice(0, min(count, bytes.count))
        }
    }

    package func put(_ name: String, _ pieces: [ByteSlice]) throws(ObjectStoreError) {
        try beforeRequest(.put, name)
        var writer = ByteWriter()
        for piece in pieces { writer.bytes(piece) }
        bucket.write(name, writer.finish())
    }

    package func delete(_ name: String) throws(ObjectStoreError) {
        try beforeRequest(.delete, name)
        bucket.remove(name)
    }
}
