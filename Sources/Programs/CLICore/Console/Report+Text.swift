import HoldfastBytes
import HoldfastReports

extension Report {
    /// A title, and the member that is shown under it.
    typealias Column = (String, AnyMember)

    /// A member as text for people; "-" if it is null or absent.
    func cell(_ member: AnyMember) -> String { countValue(of: member)?.grouped ?? QueueText.cell(json(member)) }

    func cells(_ members: AnyMember...) -> [String] { members.map(cell) }
}

extension TextTable {
    /// Makes a table of reports. `more` has the titles of further columns, whose cells `computed` returns.
    init<Fields>(
        _ reports: [Report<Fields>], _ columns: [Report<Fields>.Column], more: [String] = [],
        computed: (Report<Fields>) -> [String] = { _ in [] }
    ) {
        let rows = reports.map { report in columns.map { report.cell($0.1) } + computed(report) }
        self.init(rows: [columns.map { $0.0 } + more] + rows)
    }
}

extension Report<ListFields> {
    func warnOfMissingNodes() { for node in self.missing { Console.error("node \(node) did not respond") } }
}
