import HoldfastSystemIO
import Testing

@Suite struct CalendarTimeTests {
    private let instant: Int64 = 1_772_375_400_000

    @Test(arguments: [
        "2026-03-01T14:30:00.000000+00:00", "2026-03-01T14:30:00.000000000Z", "2026-03-01T15:30:00+0100",
        "2026-03-01 15:30:00+01", "2026-03-01 09:00-05:30", "2026-03-01 15:30:00 +0100 CET", "2026-03-01 14:30:00 UTC",
        "Sun Mar  1 14:30:00 UTC 2026", "Sun Mar  1 02:30:00 PM UTC 2026", "Sun 01 Mar 2026 02:30:00 PM UTC",
        "Sun  1 Mar 14:30:00 GMT 2026", "Sun, 01 Mar 2026 15:30:00 +0100", "Sun Mar  1 11:30:00 -03 2026",
    ]) func theUsualSpellingsGiveOneInstant(_ text: String) { #expect(CalendarTime.parse(text) == instant) }

    @Test func aFractionIsCutToMilliseconds() {
        #expect(CalendarTime.parse("2026-03-01T14:30:00.5Z") == instant + 500)
        #expect(CalendarTime.parse("2026-03-01 14:30:00,123999+00") == instant + 123)
        #expect(CalendarTime.iso(instant + 7) == "2026-03-01T14:30:00.007Z")
    }

    @Test(arguments: [
        "", "2026-02-30", "2026-03-01T25:00", "2026-03-01T14:30:99", "01/03/2026", "01-03-2026", "2026-03-01 14",
        "2026-03-01 14:30 XYZT", "2026-03-01T14:30:00.Z", "2026-03-01 02:30 PM", "2026-03-01T14:30+9900",
    ]) func nothingIsHalfRead(_ text: String) { #expect(CalendarTime.parse(text) == nil) }
}
