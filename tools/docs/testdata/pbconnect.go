// Package pbconnect stands in for the code that Connect generates.
package pbconnect

const PaymentsChargeProcedure = "/payments.v1.Payments/Charge"
