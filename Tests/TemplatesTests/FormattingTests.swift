import JSON
import Templates
import Testing

/// Tests number and date formatting. The expected values are from Python 3.11.
struct FormattingTests {
    @Test(arguments: [
        ("'%.0f' % 0.5", "0"), ("'%.0f' % 1.5", "2"), ("'%.2f' % 2.675", "2.67"),
        ("'%.20f' % 0.1", "0.10000000000000000555"),
        ("'%.25e' % 5e-324", "4.9406564584124654417656879e-324"),
        ("'%f' % 1e22", "10000000000000000000000.000000"), ("'%.2e' % 9.995", "9.99e+00"),
        ("'%g' % 123456789.0", "1.23457e+08"), ("'%#g' % 1e10", "1.00000e+10"),
        ("'%g' % 1e-5", "1e-05"), ("'%.0g' % 0.00015", "0.0001"), ("'%#.0f' % 1.0", "1."),
        ("'%E' % 1e-7", "1.000000E-07"), ("'%010.3f' % -3.14159", "-00003.142"),
        ("'{:.0%}'.format(0.125)", "12%"), ("'{:,.2f}'.format(1234567.891)", "1,234,567.89"),
        ("'{:,.0%}'.format(1234.5)", "123,450%"), ("'{:,G}'.format(1e22)", "1E+22"),
        ("'{:G}'.format(1e300 * 1e10)", "INF"), ("'%F' % (1e300 * 1e10)", "INF"),
        ("'%.3f' % 1e-310", "0.000"), ("1e16", "1e+16"), ("1e15", "1000000000000000.0"),
        ("123456789012345680.0", "1.2345678901234568e+17"),
        ("9007199254740993.0", "9007199254740992.0"), ("0.0001", "0.0001"), ("0.00001", "1e-05"),
        ("5e-324", "5e-324"), ("1.7976931348623157e308", "1.7976931348623157e+308"),
        ("0.1 + 0.2", "0.30000000000000004"), ("2.675 | round(2)", "2.67"),
        ("1.005 | round(2)", "1.0"), ("1e-310 | round(300)", "0.0"),
        ("1234.5678 | round(3)", "1234.568"),
    ])
    func `numbers have Python's digits`(expression: String, expected: String) throws {
        #expect(try Template("{{ \(expression) }}").render(JSONObject()) == expected)
    }

    @Test(arguments: [
        (0, "%c", "Thu Jan  1 00:00:00 1970"), (-1, "%Y-%m-%d %H:%M:%S", "1969-12-31 23:59:59"),
        (-31_622_400, "%j %a %U %W %V %G", "366 Tue 52 53 01 1969"),
        (951_782_400, "%x %X %D", "02/29/00 00:00:00 02/29/00"),
        (951_868_799, "%d %B %j", "29 February 060"),
        (-2_208_988_800, "%A %e %b %y %C", "Monday  1 Jan 00 19"),
        (-62_135_596_800, "%Y-%m-%d %a", "1-01-01 Mon"),
        (253_402_300_799, "%F %T %p %I", "9999-12-31 23:59:59 PM 11"),
        (1_700_000_000, "%-d/%-m %_H %k %l %P %r %R", "14/11 22 22 10 pm 10:13:20 PM 22:13"),
        (1_700_000_000, "%^a %^B %#p %05d %+ %5Y", "TUE NOVEMBER pm 00014 %+ 02023"),
        (1_700_000_000, "%Q %L %i %J %N %v %! %é 100%", "%Q %L %i %J %N %v %! %é 100%"),
        (1_700_000_000, "%s %f [%z%Z] %%Y %n%t|", "1700000000 000000 [] %Y \n\t|"),
        (1_700_000_000, "%EY %Ex %Od %h %g %u %w", "2023 11/14/23 14 Nov 23 2 2"),
        (1_077_926_400, "%d.%m. %j", "28.02. 059"),
        (4_107_542_400, "%F %j %A", "2100-03-01 060 Monday"),
        (253_402_300_800, "%F %a %j %V", "10000-01-01 Sat 001 52"),
        (8_640_000_000_000, "%Y-%m-%d %H", "275760-09-13 00"),
        (-62_135_596_801, "%Y-%m-%d %A", "0-12-31 Sunday"),
        (-100_000_000_000, "%Y %j %a", "-1199 046 Thu"),
    ])
    func `dates are Python's, before 1970 and beyond 9999 too`(
        seconds: Int, format: String, expected: String
    ) throws {
        let template = try Template("{{ strftime_now('\(format)') }}")
        #expect(try template.render(JSONObject(), secondsSince1970: seconds) == expected)
    }

    @Test(arguments: [Int.min, .max]) func `any time has a date, and a width has a limit`(
        seconds: Int
    )
        throws
    {
        let template = try Template("{{ strftime_now('%Y') }}")
        #expect(try !template.render(JSONObject(), secondsSince1970: seconds).isEmpty)
        let wide = try Template("{{ strftime_now('%999999999d') }}")
        #expect(throws: TemplateError.self) {
            try wide.render(JSONObject(), secondsSince1970: seconds)
        }
    }
}
