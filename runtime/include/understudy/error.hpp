#pragma once
/// Understudy's error codes, and the type `result<T>`, which holds a value or an error.

#include <string>
#include <utility>
#include <variant>

namespace understudy {

/// The category of an error.
enum class errc : unsigned char {
  /// No error.
  none,
  io_failed,  ///< The disk or the network reported an error.
  disk_full,  ///< The disk has no space left. No data is lost, and the operation can be retried.
  corrupted,  ///< Stored data failed its checksum or is otherwise invalid.
  /// The requested item does not exist.
  not_found,
  /// The data directory belongs to another cluster or node, or another process is using the
  /// directory.
  wrong_owner,
  /// The data was written by a newer version, in a format that this version cannot read.
  newer_format,
  overloaded,   ///< A queue or another resource is at its limit. Retry later.
  unreachable,  ///< There is currently no connection to the destination node.
  /// The configuration is invalid.
  invalid_config,
  invalid_input,  ///< The input is malformed. The error text gives the position.
  timed_out,      ///< A request was sent, and its reply has not arrived in time.
  conflict,       ///< Another change came first. Read the current state, and then try again.
  not_permitted,  ///< The user lacks a right, or the change would lock the operators out.
  frozen,         ///< `backup --freeze` has frozen the cluster.
};
/// Returns the name of the enumerator, such as "disk_full".
std::string to_string(errc code);

/// An error code with an explanation.
struct failure {
  /// The category of the error.
  errc code = errc::none;
  std::string text;  ///< One line for the operator that states what failed and what to do.
};

/// Holds either a value of type `T` or a failure, like `std::expected`.
template <class T>
class [[nodiscard]] result {
 public:
  /// Creates a successful result that holds `value`.
  result(T value) : content_(std::move(value)) {}
  /// Creates a failed result that holds `e`.
  result(failure e) : content_(std::move(e)) {}

  /// Returns true if the result holds a value.
  explicit operator bool() const { return content_.index() == 0; }
  /// Returns the value.
  /// @throws std::bad_variant_access if the result holds a failure.
  T& operator*() { return std::get<0>(content_); }
  /// Returns the value of a const result.
  /// @throws std::bad_variant_access if the result holds a failure.
  const T& operator*() const { return std::get<0>(content_); }
  /// Accesses a member of the value.
  /// @throws std::bad_variant_access if the result holds a failure.
  T* operator->() { return &std::get<0>(content_); }
  /// Returns the failure.
  /// @throws std::bad_variant_access if the result holds a value.
  const failure& error() const { return std::get<1>(content_); }

 private:
  std::variant<T, failure> content_;
};

/// The value of a successful `status`.
struct done {};
/// The result of an operation that returns no value: `done` or a failure.
using status = result<done>;

}  // namespace understudy
