#pragma once
/// Finds a handler that uses a text after it has replaced that text.
///
/// Cap'n Proto overwrites a replaced text with zeros. read() is mostly safe from that (see
/// snapshots.hpp), but a text from the getter of a Builder is not. The check therefore looks for
/// the result: a run of NUL bytes that is as long as a stored text, and that no input has supplied.

#include <capnp/any.h>
#include <capnp/schema.h>

#include <map>
#include <memory>
#include <vector>

namespace understudy {

/// Collects the values of one run of a handler. Reads the stored values and the inputs only if an
/// output has NUL bytes.
class erased_text_check {
 public:
  erased_text_check();
  erased_text_check(const erased_text_check&) = delete;
  ~erased_text_check();

  /// Returns the innermost check of this thread, or null.
  static erased_text_check* current();

  /// Adds a value that the handler has edited, as it was stored before. Unless `owner` keeps it,
  /// the value must outlive verify().
  void add_stored(capnp::StructSchema type, capnp::AnyPointer::Reader value,
                  std::shared_ptr<const void> owner = {});
  /// Adds another value that the handler has received, and that outlives verify().
  void add_input(capnp::StructSchema type, capnp::AnyPointer::Reader value);
  /// Adds a value that the handler stores, sends or returns. It must lie in a message builder.
  void add_output(capnp::StructSchema type, capnp::AnyPointer::Reader value);

  /// Returns false if the handler had no text to erase, so that verify() cannot fail.
  bool has_stored_texts() const { return !stored_.empty(); }
  /// Throws std::logic_error, with the field and the cure, if an output has an erased text.
  void verify() const;

 private:
  struct typed_value {
    capnp::StructSchema type;
    capnp::AnyPointer::Reader root;
    std::shared_ptr<const void> owner = {};
  };

  erased_text_check* const outer_;
  std::vector<typed_value> stored_;
  std::vector<typed_value> inputs_;
  /// The lengths of the runs of NUL bytes in the outputs, each with a field that has such a run.
  std::map<std::size_t, capnp::StructSchema::Field> written_runs_;
};

}  // namespace understudy
