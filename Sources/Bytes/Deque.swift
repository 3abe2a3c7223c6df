/// Double-ended queue in a ring buffer. Adding and removing at either end takes constant time on average.
///
/// A removed element is released at once, and the buffer shrinks when it is mostly empty. An `ArraySlice` does neither.
/// Indexes count from 0 at the first element, so they shift when the front changes.
package struct Deque<Element>: RandomAccessCollection, MutableCollection, ExpressibleByArrayLiteral {
    /// Ring of slots. Its size is 0 or a power of two, and unused slots are nil.
    @usableFromInline var slots: ContiguousArray<Element?> = []
    /// Slot of the first element.
    @usableFromInline var head = 0
    @usableFromInline var used = 0

    /// Size up to which a buffer does not shrink, in bytes. A queue that is filled and emptied often keeps its buffer.
    @inlinable static var keptBytes: Int { 8 << 10 }

    @inlinable package init() {}
    @inlinable package init(_ elements: some Sequence<Element>) { append(contentsOf: elements) }
    @inlinable package init(arrayLiteral elements: Element...) { self.init(elements) }

    @inlinable package var startIndex: Int { 0 }
    @inlinable package var endIndex: Int { used }
    @inlinable package var count: Int { used }
    @inlinable package var isEmpty: Bool { used == 0 }
    /// Number of elements that fit into the buffer.
    @inlinable package var capacity: Int { slots.count }

    @inlinable package subscript(position: Int) -> Element {
        get { slots[checkedSlot(position)].unsafelyUnwrapped }
        _modify { yield &slots[checkedSlot(position)]! }
    }

    @inlinable package mutating func append(_ element: Element) {
        if used == slots.count { resize(to: Swift.max(2 * used, 4)) }
        slots[slot(used)] = element
        used += 1
    }

    @inlinable package mutating func append(contentsOf elements: some Sequence<Element>) {
        for element in elements { append(element) }
    }

    @inlinable package mutating func prepend(_ element: Element) {
        if used == slots.count { resize(to: Swift.max(2 * used, 4)) }
        head = slot(-1)
        slots[head] = element
        used += 1
    }

    @inlinable package mutating func popFirst() -> Element? {
        guard used > 0 else { return nil }
        let first = head
        head = slot(1)
        return take(first)
    }

    @inlinable package mutating func popLast() -> Element? { used > 0 ? take(slot(used - 1)) : nil }

    /// Stops the process if the deque is empty.
    @inlinable @discardableResult package mutating func removeFirst() -> Element {
        guard let first = popFirst() else { fatalError("Deque: removeFirst of an empty deque") }
        return first
    }

    /// Stops the process if the deque has fewer than `number` elements.
    @inlinable package mutating func removeFirst(_ number: Int) {
        for _ in 0..<number { removeFirst() }
    }

    /// Removes all elements, and frees the buffer.
    @inlinable package mutating func removeAll() { self = Deque() }

    @inlinable package mutating func removeAll(where isRemoved: (Element) -> Bool) {
        var kept = Deque()
        for element in self where !isRemoved(element) { kept.append(element) }
        self = kept
    }

    /// Removes all elements, and returns them.
    @inlinable package mutating func takeAll() -> Deque {
        defer { removeAll() }
        return self
    }

    @inlinable func slot(_ position: Int) -> Int { (head &+ position) & (slots.count &- 1) }

    @inlinable func checkedSlot(_ position: Int) -> Int {
        guard position >= 0 && position < used else { fatalError("Deque: element \(position) of \(used)") }
        return slot(position)
    }

    /// Empties a slot that is no longer among the used ones, and returns its element.
    @inlinable mutating func take(_ slot: Int) -> Element? {
        let element = slots[slot].take()
        used -= 1
        if used <= slots.count / 8, slots.count > 4, slots.count * MemoryLayout<Element?>.stride > Self.keptBytes {
            resize(to: slots.count / 2)
        }
        return element
    }

    @inlinable @inline(never) mutating func resize(to size: Int) {
        var resized = ContiguousArray<Element?>(repeating: nil, count: size)
        for position in 0..<used { resized[position] = slots[slot(position)].take() }
        (slots, head) = (resized, 0)
    }
}

extension Deque: Sendable where Element: Sendable {}
