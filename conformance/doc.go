// Package conformance tests idem drivers. Testing a driver takes a single call to [Run]:
//
//	func TestConformance(t *testing.T) {
//		conformance.Run(t, conformance.Harness{
//			Open: func(t testing.TB) driver.Driver { return mydriver.New(connect(t)) },
//		})
//	}
//
// The suite reads the driver's [driver.Capabilities] and detects its optional interfaces. It then
// tests everything that the driver declares, and checks that it rejects everything else. It catches
// most mistakes, but passing isn't a proof, so check your driver for [the gaps that remain].
//
// Each [Case] has a stable name and a one-sentence rule, which it prints on failure. Cases that
// need a feature the driver lacks are skipped.
//
// Some cases need help from your [Harness]. If a rule applies to your driver but you didn't set the
// field that its case needs, the rule is reported as unproven. In particular, only a harness with
// [Harness.Advance] or [Harness.Bubble] proves that records last as long as they should.
//
// Some cases need to observe the moment when a lease or record ends, and a slow request or a stall
// can make them miss it. The case then runs again with a new driver from [Harness.Open]. If this
// happens on every attempt, the case passes and logs that it was inconclusive.
//
// To write a table of all cases and their results, run go test
// -conformance.report=$PWD/conformance.md (see [Harness.Report]).
//
// The testdata/mutants.txt file lists the mistakes that the suite is known to catch, along with the
// cases that catch them.
//
// Two sets of cases simulate network failures. To pass the [Harness.Remote] cases, a driver must
// close a connection when its request's context is done, and end a transaction on the server if its
// connection dies. The [Harness.Interrupt] cases cut connections during a transaction and its
// commit, which you can do with the Proxy in package faults.
//
// This package depends only on the standard library and other idem packages.
//
// [the gaps that remain]: https://github.com/idem-go/idem/blob/main/docs/how-to/write-a-driver.md#what-no-test-can-detect
package conformance
