import HoldfastBytes

/// A JSON object of the admin port that Holdfast's own code both writes and reads. `Fields` declares the name and the
/// type of each member once, so a renamed field breaks the build instead of a reader.
///
///     let disk: Report<DiskFields> = [\.free: 4096, \.low: true]
///     if disk.low { warn(disk.free) }
///
/// A report keeps the order of its members, and those that only a newer node knows. So `--json` prints them, too.
/// A member that is null or missing reads as `ReportValue.absent`. Declare it optional if an older node lacks it.
@dynamicMemberLookup package struct Report<Fields>: ExpressibleByDictionaryLiteral, Sendable {
    package typealias Member<Value: ReportValue> = KeyPath<Fields.Type, Field<Value>>
    package typealias AnyMember = PartialKeyPath<Fields.Type>

    package private(set) var document: Document

    package init(_ document: Document) { self.document = document }

    /// The members of `value`; none if it is not an object.
    package init(json value: JSONValue?) { document = Document(value) }

    /// The values may have any type with the field's JSON form, such as any integer. Development builds check that.
    package init(dictionaryLiteral elements: (AnyMember, any JSONConvertible)...) {
        document = Document(
            elements.map { member, value in
                let field = Self.field(member)
                let json = value.jsonValue
                #if DEBUG
                    guard json == .null || field.accepts(json) else {
                        fatalError("\(Fields.self).\(field.name) cannot be \(json.encoded)")
                    }
                #endif
                return (field.name, json)
            })
    }

    package static func + (left: Report, right: Report) -> Report { Report(left.document + right.document) }

    package subscript<Value>(dynamicMember member: Member<Value>) -> Value {
        get { self[member] }
        set { self[member] = newValue }
    }

    package subscript<Value>(member: Member<Value>) -> Value {
        get { json(member).flatMap(Value.init(reading:)) ?? .absent }
        set {
            let name = Self.field(member).name
            if let index = document.members.firstIndex(where: { $0.0 == name }) {
                document.members[index].1 = newValue.jsonValue
            } else {
                document.members.append((name, newValue.jsonValue))
            }
        }
    }

    /// A member as it was sent; nil if the report does not have it.
    package func json(_ member: AnyMember) -> JSONValue? { jsonValue.member(named: Self.field(member).name) }

    /// Value of a member that is declared as a count; nil for other members, and if it is null or missing.
    package func countValue(of member: AnyMember) -> Int64? { Self.field(member).isCount ? json(member)?.int : nil }

    /// A report with exactly these members, in this order. A missing one is null.
    package func selecting(_ members: [AnyMember]) -> Report {
        Report(Document(members.map { (Self.field($0).name, json($0) ?? .null) }))
    }

    package func omitting(_ members: [AnyMember]) -> Report {
        let names = members.map { Self.field($0).name }
        return Report(Document(document.members.filter { !names.contains($0.0) }))
    }

    private static func field(_ member: AnyMember) -> any AnyField {
        guard let field = Fields.self[keyPath: member] as? any AnyField else { fatalError("\(member) is no field") }
        return field
    }
}

extension Report: ReportValue {
    package static var absent: Report { [:] }
    package var jsonValue: JSONValue { document.jsonValue }

    package init?(reading value: JSONValue) {
        guard case .object = value else { return nil }
        self.init(json: value)
    }
}

/// Declaration of a report's member. It takes its JSON name from the property that returns it.
package struct Field<Value: ReportValue>: AnyField {
    fileprivate let name: ByteString
    fileprivate let isCount: Bool

    /// Text for people shows a field with `isCount` as "1,639". Ids, ports and offsets are not counts.
    @inline(never) package init(_ name: String = #function, isCount: Bool = false) {
        self.name = ByteString(name)
        self.isCount = isCount
    }

    fileprivate func accepts(_ value: JSONValue) -> Bool { Value(reading: value) != nil }
}

private protocol AnyField {
    var name: ByteString { get }
    var isCount: Bool { get }
    func accepts(_ value: JSONValue) -> Bool
}
