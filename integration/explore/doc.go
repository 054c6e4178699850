// Package explore tests idemtest.Explore on handlers that enlist their own transactions, with each library, database, and kind of call.
package explore
