import HoldfastBytes

/// A request to an `ObjectStore` has failed. A put or a delete that has failed may still take effect, also much later.
package struct ObjectStoreError: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The bucket exists, but the object does not.
        case notFound
        /// A person must act: the bucket, the key, the region, the certificate or the clock is wrong.
        case refused
        /// The store is down, slow or busy, or its answer is damaged. The same request may succeed later.
        case unreachable
    }

    package let kind: Kind
    /// Says which request has failed, why, and what to do. It never contains a secret.
    package let description: String
    /// Whether the store has responded with a "busy" or server error. Unlike a timeout, this shows that its address is
    /// right.
    package let isBusy: Bool

    package init(_ kind: Kind, _ description: String, isBusy: Bool = false) {
        self.isBusy = isBusy
        self.kind = kind
        self.description = description
    }
}

package struct StoredObject: Equatable, Sendable {
    package let name: String
    /// Size in bytes.
    package let size: UInt64
    /// Time of the put by the store's clock, in milliseconds since 1970.
    package let modifiedMs: Int64
    /// Whether the object's storage class allows no get, as Glacier does.
    package let isArchived: Bool

    package init(name: String, size: UInt64, modifiedMs: Int64, isArchived: Bool = false) {
        self.isArchived = isArchived
        self.name = name
        self.size = size
        self.modifiedMs = modifiedMs
    }
}

/// The place at which a list continues.
package struct ListPosition: Equatable, Sendable {
    /// Only later names are listed.
    package let name: String
    /// The store's continuation token; nil if there is none. Stores differ on where a list after a name begins.
    package let token: String?

    package init(_ name: String, token: String? = nil) {
        self.name = name
        self.token = token
    }
}

/// One page of a list.
package struct ObjectPage: Equatable, Sendable {
    /// Maximum number of objects in a page.
    package static let maximumCount = 1000

    /// The objects, sorted by the bytes of their names.
    package let objects: [StoredObject]
    /// Position of the next page; nil for the last page. Only the last page can be empty.
    package let next: ListPosition?

    package init(objects: [StoredObject], isTruncated: Bool, token: String? = nil) {
        self.objects = objects
        next = isTruncated ? objects.last.map { ListPosition($0.name, token: token) } : nil
    }
}

/// Objects in a bucket or a directory. A name is relative to the store's prefix, and has `/` between its parts.
///
/// No call blocks. Each calls `done` exactly once, on the event loop, and never before it has returned. Requests run at
/// the same time, and finish in any order. The store retries no request, and its caller limits how many are open.
package protocol ObjectStore: AnyObject {
    typealias Completion<Value> = (Result<Value, ObjectStoreError>) -> Void

    /// Stores `pieces` as one object. It appears whole or not at all, and is durable when the put succeeds.
    func put(_ name: String, _ pieces: [ByteSlice], done: @escaping Completion<Void>)
    /// Reads `count` bytes, or fewer if the object ends earlier. `count` must be positive.
    func get(_ name: String, offset: UInt64, count: Int, done: @escaping Completion<ByteSlice>)
    /// Lists the objects whose names begin with `prefix`, at any depth. New objects may appear only after seconds.
    func list(prefix: String, after: ListPosition?, done: @escaping Completion<ObjectPage>)
    /// Deletes an object. A missing object is no error.
    func delete(_ name: String, done: @escaping Completion<Void>)
}

/// An `ObjectStore` that may keep a deleted object as a noncurrent version.
package protocol VersioningObjectStore: ObjectStore {
    /// Finds out whether such versions stay for ever, because no lifecycle rule expires them. The result is false if
    /// the store does not say, or if the credentials may not ask.
    func keepsDeletedObjects(done: @escaping Completion<Bool>)
}
