#include "runtime/core/transport/capnp_body.hpp"

#include "runtime/core/json/json_format.hpp"
#include "runtime/core/records/unknown_fields.hpp"

#include <kj/debug.h>
#include <kj/encoding.h>

#include <algorithm>

namespace understudy {

namespace {

/// Copies what the schema shows. A function returns false if the copy would exceed `words_left`, to
/// which each struct counts with its size in the schema, and each list element with at least 1.
struct schema_copier {
  std::size_t words_left;

  bool copy_struct(capnp::DynamicStruct::Reader from, capnp::DynamicStruct::Builder to) {
    for (const auto field : from.getSchema().getNonUnionFields())
      if (from.has(field) && !copy_value(from.get(field), to, field)) return false;

    KJ_IF_MAYBE (member, from.which()) {
      if (from.has(*member)) return copy_value(from.get(*member), to, *member);
      to.clear(*member);  // Also selects the member.
      return true;
    }

    // The struct has no union, or its member comes from a newer version. Copy the discriminant of
    // such a member, which would otherwise turn into the union's first member.
    const auto layout = from.getSchema().getProto().getStruct();
    if (layout.getDiscriminantCount() > 0) {
      constexpr std::size_t discriminant_bytes = 2;
      const auto at = discriminant_bytes * layout.getDiscriminantOffset();
      std::copy_n(&from.as<capnp::AnyStruct>().getDataSection()[at], discriminant_bytes,
                  &to.as<capnp::AnyStruct>().getDataSection()[at]);
    }
    return true;
  }

  /// Stores `value` in a field of a struct, or in an element of a list.
  template <class Parent, class Slot>
  bool copy_value(const capnp::DynamicValue::Reader& value, Parent& parent, const Slot& slot) {
    using kind = capnp::DynamicValue;
    if (value.getType() == kind::STRUCT)
      return copy_nested(value.as<capnp::DynamicStruct>(), parent, slot);

    if (value.getType() == kind::LIST) {
      const auto from = value.as<capnp::DynamicList>();
      if (!charge(from.getSchema().getElementType(), from.size())) return false;
      auto to = parent.init(slot, from.size()).template as<capnp::DynamicList>();
      for (unsigned i = 0; i < from.size(); ++i)
        if (!copy_value(from[i], to, i)) return false;
      return true;
    }

    KJ_REQUIRE(value.getType() != kind::ANY_POINTER && value.getType() != kind::CAPABILITY,
               "HTTP carries neither an AnyPointer nor an interface");
    parent.set(slot, value);
    return true;
  }

  /// Copies a struct into a field. A group lies inside its parent, and so takes no further memory.
  bool copy_nested(capnp::DynamicStruct::Reader from, capnp::DynamicStruct::Builder& parent,
                   const capnp::StructSchema::Field& field) {
    if (!field.getProto().isGroup() && !charge(from.getSchema(), 1)) return false;
    return copy_struct(from, parent.init(field).as<capnp::DynamicStruct>());
  }

  /// Copies a struct into an element of a list, which copy_value() has already charged.
  bool copy_nested(capnp::DynamicStruct::Reader from, capnp::DynamicList::Builder& parent,
                   unsigned index) {
    return copy_struct(from, parent[index].as<capnp::DynamicStruct>());
  }

  /// Counts `count` values of `type` against the limit, before they are allocated.
  bool charge(capnp::Type type, std::size_t count) {
    const std::size_t words_each = type.isStruct() ? json_format::words_of(type.asStruct()) : 1;
    const auto words = count * std::max<std::size_t>(words_each, 1);
    if (words > words_left) return false;
    words_left -= words;
    return true;
  }
};

}  // namespace

status from_capnp(std::string_view bytes, capnp::DynamicStruct::Builder out) try {
  // The check and the copy each get a reader that may read each word once, so overlapping objects
  // are an error. An element without a size counts as a word, and the allowance admits a short list
  // of them.
  constexpr std::size_t allowance_words = 512;
  const capnp::ReaderOptions limits{bytes.size() / sizeof(capnp::word) + allowance_words,
                                    json_format::request_depth_max};
  capnp::FlatArrayMessageReader checked{as_words(bytes), limits};
  capnp::FlatArrayMessageReader copied{as_words(bytes), limits};
  if (bytes.empty() || checked.getEnd() != static_cast<const void*>(bytes.end()))
    return failure{errc::invalid_input, "the request must be one unpacked Cap'n Proto message"};

  // The copy would drop an unknown field, and the handler would do less than the client has asked.
  const auto unknown = find_unknown_field(out.getSchema(), checked.getRoot<capnp::AnyPointer>());
  if (unknown) return failure{errc::invalid_input, "the request sets " + *unknown};

  schema_copier copier{json_format::request_struct_bytes_max / sizeof(capnp::word)};
  if (copier.copy_struct(copied.getRoot<capnp::DynamicStruct>(out.getSchema()), out)) return done{};
  return failure{errc::invalid_input, "the objects of the request exceed the limit of 8 MiB"};
} catch (const kj::Exception& e) {
  return failure{errc::invalid_input,
                 std::string{"the Cap'n Proto message is invalid: "} + e.getDescription().cStr()};
}

status request_from_capnp(std::string_view bytes, const service::request_type& type,
                          capnp::MessageBuilder& out) {
  auto root = out.initRoot<capnp::DynamicStruct>(type.request);
  if (auto decoded = from_capnp(bytes, root); !decoded) return decoded;
  return check_key_fields(type, out.getRoot<capnp::AnyPointer>(),
                          [&](const auto& field) { return root.has(field); });
}

std::optional<std::string> to_bounded_capnp(capnp::DynamicStruct::Reader value,
                                            std::size_t bytes_max) {
  small_message_builder copy;

  // The copier's limit only bounds the work: it allows a word for each byte, because an element of
  // a list may take only one byte. The exact size is checked below.
  schema_copier copier{bytes_max};
  const auto root = copy.initRoot<capnp::DynamicStruct>(value.getSchema());
  if (!copier.copy_struct(value, root)) return std::nullopt;

  auto bytes = to_bytes(copy);
  return bytes.size() <= bytes_max ? std::optional{std::move(bytes)} : std::nullopt;
}

std::string from_base64(std::string_view text) {
  const auto bytes = kj::decodeBase64(kj::arrayPtr(text.data(), text.size()));
  return bytes.hadErrors ? "" : std::string{bytes.begin(), bytes.end()};
}

}  // namespace understudy
