/// Memory that several owners use under one limit, in bytes.
///
/// An owner may use at most as much memory as remains free. So the first owner can get half of the limit, the second a
/// quarter, and so on. Another owner always finds room (dynamic thresholds; Choudhury and Hahne, 1998).
package struct SharedUsage<Owner: Hashable & Sendable>: Sendable {
    package private(set) var total = 0
    private var bytesByOwner: [Owner: Int] = [:]

    package init() {}

    package subscript(owner: Owner) -> Int { bytesByOwner[owner] ?? 0 }

    /// Charges `bytes` to `owner`. A negative value frees memory.
    package mutating func add(_ bytes: Int, to owner: Owner) {
        total += bytes
        let sum = self[owner] + bytes
        bytesByOwner[owner] = sum == 0 ? nil : sum
    }

    /// Number of bytes that `owner` may still add; negative if the owner exceeds its share.
    package func availableBytes(for owner: Owner, limit: Int) -> Int { (limit - total - self[owner]) / 2 }
}
