// Package pb stands for the code that protoc generates from the user's files.
package pb

const Payments_Charge_FullMethodName = "/payments.v2.Payments/Charge"
