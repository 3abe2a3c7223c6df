import HoldfastBytes

protocol Named {
    var name: ByteString { get }
    /// Approximate memory of the element, in bytes.
    var memoryBytes: Int { get }
}

/// Elements with unique names. They are kept in an array, because a dictionary's order would differ between nodes.
struct NameTable<Element: Named & Sendable>: Sendable {
    /// Elements in no fixed order: a removal moves the last element into the free slot.
    private(set) var elements: [Element] = []
    private var slotOfName: [ByteString: Int] = [:]
    /// Approximate memory of all elements, in bytes.
    private(set) var memoryBytes = 0

    func slot(_ name: ByteString) -> Int? { slotOfName[name] }

    subscript(slot: Int) -> Element {
        get { elements[slot] }
        _modify {
            memoryBytes -= elements[slot].memoryBytes
            defer { memoryBytes += elements[slot].memoryBytes }
            yield &elements[slot]
        }
    }

    subscript(name: ByteString) -> Element? { slotOfName[name].map { elements[$0] } }

    /// Adds an element, whose name must be unused. Returns its position.
    @discardableResult mutating func insert(_ element: Element) -> Int {
        guard slotOfName[element.name] == nil else { fatalError("NameTable: there is a '\(element.name)' already") }
        slotOfName[element.name] = elements.count
        elements.append(element)
        memoryBytes += element.memoryBytes
        return elements.count - 1
    }

    mutating func remove(_ slot: Int) {
        slotOfName[elements[slot].name] = nil
        memoryBytes -= elements[slot].memoryBytes
        let last = elements.removeLast()
        guard slot < elements.count else { return }
        elements[slot] = last
        slotOfName[last.name] = slot
    }
}

extension NameTable where Element: BinaryCodable {
    func encode(into snapshot: inout SnapshotWriter) { snapshot.list(elements) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init()
        for element in try reader.read() as [Element] {
            if slot(element.name) != nil { throw .badValue("repeated name", Int64(elements.count)) }
            insert(element)
        }
    }
}
