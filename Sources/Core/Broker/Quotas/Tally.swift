/// Amounts by owner, and their sum.
package struct Tally<Owner: Hashable & Comparable & Sendable>: Equatable, Sendable {
    package private(set) var total = 0
    private var amountOfOwner: [Owner: Int] = [:]

    package init() {}

    package subscript(owner: Owner) -> Int { amountOfOwner[owner] ?? 0 }

    /// Owners whose amount is not 0, sorted.
    package var owners: [Owner] { amountOfOwner.keys.sorted() }

    /// Charges `amount` to `owner`. A negative value frees it.
    package mutating func add(_ amount: Int, to owner: Owner) {
        if amount == 0 { return }
        total += amount
        let sum = self[owner] + amount
        amountOfOwner[owner] = sum == 0 ? nil : sum
    }

    package mutating func add(_ other: Tally) {
        for owner in other.owners { add(other[owner], to: owner) }
    }

    /// Replaces one charge by another.
    mutating func replace(_ old: (owner: Owner, amount: Int), by new: (owner: Owner, amount: Int)) {
        if old.owner == new.owner { return add(new.amount - old.amount, to: new.owner) }
        add(-old.amount, to: old.owner)
        add(new.amount, to: new.owner)
    }
}
