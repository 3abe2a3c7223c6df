extension BinaryInteger {
    /// A count for people, with a comma after every three digits: "1,234,567". Ids, ports and offsets have no commas,
    /// because people paste them into commands.
    package var grouped: String {
        var text = ""
        for (position, digit) in String(magnitude).reversed().enumerated() {
            if position > 0 && position % 3 == 0 { text.append(",") }
            text.append(digit)
        }
        return (self < 0 ? "-" : "") + String(text.reversed())
    }
}
