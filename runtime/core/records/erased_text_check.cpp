#include "runtime/core/records/erased_text_check.hpp"

#include <capnp/dynamic.h>
#include <fmt/format.h>

#include <functional>
#include <stdexcept>
#include <utility>
#include <vector>

namespace understudy {

namespace {

/// The checks of one thread form a stack, which each check links through `outer_`.
thread_local erased_text_check* innermost_text_check = nullptr;

using text_visitor = std::function<void(capnp::StructSchema::Field, std::string_view)>;

bool may_hold_text(capnp::Type type) {
  if (type.isList()) return may_hold_text(type.asList().getElementType());
  return type.isText() || type.isStruct();
}

/// Calls `visit` for each text in `value`, whose type must satisfy may_hold_text(). A text in a
/// list is reported with the list's `field`.
void visit_texts(capnp::StructSchema::Field field, const capnp::DynamicValue::Reader& value,
                 const text_visitor& visit) {
  if (value.getType() == capnp::DynamicValue::TEXT) {
    const auto text = value.as<capnp::Text>();
    visit(field, {text.begin(), text.size()});
  } else if (value.getType() == capnp::DynamicValue::LIST) {
    for (const auto each : value.as<capnp::DynamicList>()) visit_texts(field, each, visit);
  } else {
    const auto members = value.as<capnp::DynamicStruct>();
    for (const auto each : members.getSchema().getFields())
      if (may_hold_text(each.getType()) && members.has(each))
        visit_texts(each, members.get(each), visit);
  }
}

/// Calls `visit` for each text of the message `root`. Does nothing if its `type` is not known.
void for_each_text(capnp::StructSchema type, capnp::AnyPointer::Reader root,
                   const text_visitor& visit) try {
  if (root.isStruct() && type != capnp::StructSchema{})
    visit_texts({}, root.getAs<capnp::DynamicStruct>(type), visit);
} catch (const kj::Exception&) {
  // A real node accepts a value that is malformed in a part that no handler reads.
}

/// Returns the length of each run of NUL bytes. A single one within a text is taken for a
/// separator.
std::vector<std::size_t> nul_runs_in(std::string_view text) {
  std::vector<std::size_t> lengths;
  for (auto start = text.find('\0'); start != text.npos;) {
    const auto end = std::min(text.find_first_not_of('\0', start), text.size());
    const bool is_separator = end - start == 1 && text.size() > 1;
    if (!is_separator) lengths.push_back(end - start);
    start = text.find('\0', end);
  }
  return lengths;
}

}  // namespace

erased_text_check::erased_text_check() : outer_(std::exchange(innermost_text_check, this)) {}

erased_text_check::~erased_text_check() {
  innermost_text_check = outer_;
}

erased_text_check* erased_text_check::current() {
  return innermost_text_check;
}

void erased_text_check::add_stored(capnp::StructSchema type, capnp::AnyPointer::Reader value) {
  for_each_text(type, value, [this](auto, std::string_view text) {
    stored_sizes_.insert(text.size());
    for (const auto length : nul_runs_in(text)) supplied_runs_.insert(length);
  });
}

void erased_text_check::add_input(capnp::StructSchema type, capnp::AnyPointer::Reader value) {
  for_each_text(type, value, [this](auto, std::string_view text) {
    for (const auto length : nul_runs_in(text)) supplied_runs_.insert(length);
  });
}

void erased_text_check::add_output(capnp::StructSchema type, capnp::AnyPointer::Reader value) {
  for_each_text(type, value, [this](auto field, std::string_view text) {
    for (const auto length : nul_runs_in(text)) written_runs_.emplace(length, field);
  });
}

void erased_text_check::verify() const {
  for (const auto& [length, field] : written_runs_) {
    // An erased text leaves as many zeros as it had bytes. But an input may have supplied them.
    const bool is_erased_text = stored_sizes_.contains(length) && !supplied_runs_.contains(length);
    if (!is_erased_text) continue;
    throw std::logic_error{fmt::format(
        "the handler has written {} NUL bytes to {}.{}: setting a field erases its old text, also "
        "for a Reader from after edit(); copy the old text into a std::string before you set the "
        "field",
        length, field.getContainingStruct().getShortDisplayName().cStr(),
        field.getProto().getName().cStr())};
  }
}

}  // namespace understudy
