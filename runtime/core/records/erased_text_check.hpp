#pragma once
/// Finds a handler that uses a text after it has replaced that text. Only tests run this check.
///
/// Cap'n Proto overwrites a replaced text with zeros, and an earlier Reader of the same Builder
/// then shows these zeros. A Builder has no hook that could save the text first. A copy at each
/// read() would make a loop over a large state quadratic, and would hide later changes from the
/// Reader. The check therefore looks for the result: a run of NUL bytes that is as long as a stored
/// text, and that no input has supplied.

#include <capnp/any.h>
#include <capnp/schema.h>

#include <map>
#include <set>

namespace understudy {

/// Collects the texts of one run of a handler.
class erased_text_check {
 public:
  erased_text_check();
  erased_text_check(const erased_text_check&) = delete;
  ~erased_text_check();

  /// Returns the innermost check of this thread, or null.
  static erased_text_check* current();

  /// Adds a value that the handler has edited, as it was stored before.
  void add_stored(capnp::StructSchema type, capnp::AnyPointer::Reader value);
  /// Adds another value that the handler has received.
  void add_input(capnp::StructSchema type, capnp::AnyPointer::Reader value);
  /// Adds a value that the handler stores, sends or returns.
  void add_output(capnp::StructSchema type, capnp::AnyPointer::Reader value);

  /// Returns false if the handler had no text to erase, so that verify() cannot fail.
  bool has_stored_texts() const { return !stored_sizes_.empty(); }
  /// Throws std::logic_error, with the field and the cure, if an output has an erased text.
  void verify() const;

 private:
  erased_text_check* const outer_;
  std::set<std::size_t> stored_sizes_;
  std::set<std::size_t> supplied_runs_;  ///< The lengths of the runs of NUL bytes in the inputs.
  std::map<std::size_t, capnp::StructSchema::Field> written_runs_;  ///< The same for the outputs.
};

}  // namespace understudy
