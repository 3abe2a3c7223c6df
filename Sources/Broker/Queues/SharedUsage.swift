/// Memory that several owners use under one limit, in bytes.
///
/// An owner may use at most as much as stays free. So one owner gets half of the limit, the next one a quarter, and
/// there is always room for one more (dynamic thresholds; Choudhury and Hahne, 1998).
package struct SharedUsage<Owner: Hashable & Sendable>: Sendable {
    package private(set) var total = 0
    private var bytesByOwner: [Owner: Int] = [:]

    package init() {}

    package subscript(owner: Owner) -> Int { bytesByOwner[owner] ?? 0 }

    /// `bytes` is negative if memory is freed.
    package mutating func add(_ bytes: Int, to owner: Owner) {
        total += bytes
        let sum = self[owner] + bytes
        bytesByOwner[owner] = sum == 0 ? nil : sum
    }

    /// Number of bytes that `owner` may still add; negative if it has too much.
    package func availableBytes(for owner: Owner, limit: Int) -> Int { (limit - total - self[owner]) / 2 }
}
