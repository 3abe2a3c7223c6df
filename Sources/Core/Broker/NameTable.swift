import HoldfastBytes

protocol Named {
    var name: ByteString { get }
    /// Approximate memory of the element, in bytes.
    var memoryBytes: Int { get }
    /// Principal who is charged for the memory.
    var payer: Principal { get }
}

/// A part of a group. Users may share a group, so the user who has last made the part larger pays for all of it.
protocol Charged: Named {
    var payer: Principal { get set }
}

/// Elements with unique names. They are kept in an array, because a dictionary's order would differ between nodes.
struct NameTable<Element: Named & Sendable>: Sendable {
    /// Elements in no fixed order: a removal moves the last element into the free slot.
    private(set) var elements: [Element] = []
    private var slotOfName: [ByteString: Int] = [:]
    /// Approximate memory of the elements, in bytes.
    private(set) var usage = Tally<Principal>()

    func slot(_ name: ByteString) -> Int? { slotOfName[name] }

    subscript(slot: Int) -> Element {
        get { elements[slot] }
        _modify {
            let old = (elements[slot].payer, elements[slot].memoryBytes)
            defer { usage.replace(old, by: (elements[slot].payer, elements[slot].memoryBytes)) }
            yield &elements[slot]
        }
    }

    subscript(name: ByteString) -> Element? { slotOfName[name].map { elements[$0] } }

    /// Adds an element, whose name must be unused. Returns its position.
    @discardableResult mutating func insert(_ element: Element) -> Int {
        guard slotOfName[element.name] == nil else { fatalError("NameTable: there is a '\(element.name)' already") }
        slotOfName[element.name] = elements.count
        elements.append(element)
        usage.add(element.memoryBytes, to: element.payer)
        return elements.count - 1
    }

    mutating func remove(_ slot: Int) {
        slotOfName[elements[slot].name] = nil
        usage.add(-elements[slot].memoryBytes, to: elements[slot].payer)
        let last = elements.removeLast()
        guard slot < elements.count else { return }
        elements[slot] = last
        slotOfName[last.name] = slot
    }
}

extension NameTable where Element: Charged {
    /// Changes an element. If it becomes larger, `author` pays for it from now on.
    mutating func update(_ slot: Int, by author: Principal, _ change: (inout Element) -> Void) {
        let payer = elements[slot].payer
        let before = elements[slot].memoryBytes
        change(&elements[slot])
        let after = elements[slot].memoryBytes
        if after > before { elements[slot].payer = author }
        usage.replace((payer, before), by: (elements[slot].payer, after))
    }
}

extension NameTable where Element: BinaryCodable {
    func encode(into snapshot: inout SnapshotWriter) { snapshot.list(elements) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init()
        for element in try reader.read() as [Element] {
            if slot(element.name) != nil { throw .badValue("duplicate name", Int64(elements.count)) }
            insert(element)
        }
    }
}
