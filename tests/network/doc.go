// Package network tests real agents on networks that are not flat and reliable: behind a NAT, with
// several interfaces, with addresses that change, and with name servers that fail.
//
// Each test builds a lab, whose hosts have network and mount namespaces of their own. No packet leaves
// the lab, and it vanishes with the test's processes. The tests need root.
package network
