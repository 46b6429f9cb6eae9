#include "runtime/core/records/erased_text_check.hpp"

#include "messages/flat_copy.hpp"
#include "runtime/core/records/compiled_schema.hpp"

#include <capnp/dynamic.h>
#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <set>
#include <stdexcept>
#include <utility>
#include <vector>

namespace understudy {

namespace {

/// The checks of one thread form a stack, which each check links through `outer_`.
thread_local erased_text_check* innermost_text_check = nullptr;

/// Returns false if `bytes` end like a text, and have a further NUL byte.
bool is_free_of_inner_nul(std::string_view bytes) {
  return !bytes.ends_with('\0') || bytes.find('\0') + 1 == bytes.size();
}

bool has_nul_inside(capnp::AnyPointer::Reader pointer);

bool has_nul_inside(capnp::AnyStruct::Reader value) {
  for (const auto each : value.getPointerSection())
    if (has_nul_inside(each)) return true;
  return false;
}

/// Returns true if a list of bytes below `pointer` ends like a text, and has a further NUL byte.
/// Needs no schema, and is therefore several times as fast as visit_texts().
bool has_nul_inside(capnp::AnyPointer::Reader pointer) {
  const auto kind = pointer.getPointerType();
  if (kind == capnp::PointerType::STRUCT) return has_nul_inside(pointer.getAs<capnp::AnyStruct>());
  if (kind != capnp::PointerType::LIST) return false;

  auto list = pointer.getAs<capnp::AnyList>();
  if (list.getElementSize() == capnp::ElementSize::BYTE) {
    const auto raw = list.getRawBytes().asChars();
    return !is_free_of_inner_nul({raw.begin(), raw.size()});
  }
  if (list.getElementSize() != capnp::ElementSize::POINTER &&
      list.getElementSize() != capnp::ElementSize::INLINE_COMPOSITE)
    return false;

  // A list that the handler has left alone is still flat, and needs no Reader for each element.
  const auto elements = list.as<capnp::List<capnp::AnyStruct>>();
  if (is_flat_list_of(elements, is_free_of_inner_nul)) return false;
  for (const auto each : elements)
    if (has_nul_inside(each)) return true;
  return false;
}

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
  // A value may be malformed in a part that no handler reads.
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

void erased_text_check::add_stored(capnp::StructSchema type, capnp::AnyPointer::Reader value,
                                   std::shared_ptr<const void> owner) {
  // A struct without pointers has no text.
  if (compile_schema(type)->pointer_count > 0) stored_.push_back({type, value, std::move(owner)});
}

void erased_text_check::add_input(capnp::StructSchema type, capnp::AnyPointer::Reader value) {
  inputs_.push_back({type, value});
}

void erased_text_check::add_output(capnp::StructSchema type, capnp::AnyPointer::Reader value) {
  if (!has_nul_inside(value)) return;
  for_each_text(type, value, [this](auto field, std::string_view text) {
    for (const auto length : nul_runs_in(text)) written_runs_.emplace(length, field);
  });
}

void erased_text_check::verify() const {
  if (written_runs_.empty()) return;
  std::set<std::size_t> stored_sizes;
  std::set<std::size_t> supplied_runs;
  const auto add_runs = [&](auto, std::string_view text) {
    for (const auto length : nul_runs_in(text)) supplied_runs.insert(length);
  };
  for (const auto& each : inputs_) for_each_text(each.type, each.root, add_runs);
  for (const auto& each : stored_)
    for_each_text(each.type, each.root, [&](auto field, std::string_view text) {
      stored_sizes.insert(text.size());
      add_runs(field, text);
    });

  for (const auto& [length, field] : written_runs_) {
    // An erased text leaves as many zeros as it had bytes. But an input may have supplied them.
    const bool is_erased_text = stored_sizes.contains(length) && !supplied_runs.contains(length);
    if (!is_erased_text) continue;
    throw std::logic_error{fmt::format(
        "the handler has written {} NUL bytes to {}.{}: setting a field erases the text that a "
        "Builder has returned; copy the old text into a std::string before you set the field",
        length, field.getContainingStruct().getShortDisplayName().cStr(),
        field.getProto().getName().cStr())};
  }
}

}  // namespace understudy
