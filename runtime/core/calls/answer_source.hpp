#pragma once
/// Tells the caller of a plain actor who is responsible for a failure.

namespace understudy {

/// Where the outcome of an attempt has arisen.
enum class answer_source : unsigned char {
  host,     ///< The instance has answered before the request reached its handler.
  handler,  ///< The handler has started.
  callee,   ///< The handler has passed on the failure of a call of its own.
};

}  // namespace understudy
