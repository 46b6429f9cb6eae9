#include "runtime/core/transport/capnp_body.hpp"

#include "runtime/core/json/json_format.hpp"
#include "runtime/core/records/compiled_schema.hpp"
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

  bool copy_struct(const compiled_struct& layout, capnp::AnyStruct::Reader from,
                   capnp::AnyStruct::Builder& to) {
    for (const auto& each : layout.plain_fields())
      if (!copy_field(each, from, to)) return false;
    if (!layout.has_union()) return true;

    // A member of a newer version keeps its discriminant, or it would turn into the first member.
    layout.discriminant.set(to, layout.discriminant.get(from));
    const auto* member = layout.selected_member(from);
    return member == nullptr || copy_field(*member, from, to);
  }

  bool copy_field(const compiled_field& field, capnp::AnyStruct::Reader from,
                  capnp::AnyStruct::Builder& to) {
    if (field.place == compiled_field::storage::bits) {
      field.bits.set(to, field.bits.get(from));
      return true;
    }
    // A group lies inside its parent, and so takes no further memory.
    if (field.place == compiled_field::storage::group) return copy_struct(*field.target, from, to);
    return field.is_null(from) ||
           copy_pointer(field, field.pointer(from), to.getPointerSection()[field.pointer_index]);
  }

  bool copy_pointer(const compiled_field& field, capnp::AnyPointer::Reader from,
                    capnp::AnyPointer::Builder to) {
    switch (field.kind) {
      case value_kind::TEXT: to.setAs<capnp::Text>(from.getAs<capnp::Text>()); return true;
      case value_kind::DATA: to.setAs<capnp::Data>(from.getAs<capnp::Data>()); return true;
      case value_kind::LIST: {
        const auto list = field.open_list(from);
        return charge(*field.element, list.size()) &&
               copy_list(*field.element, list, field.init_list(to, list.size()));
      }
      case value_kind::STRUCT: {
        const auto value = from.getAs<capnp::AnyStruct>();
        if (!charge(field, 1)) return false;
        auto copy = field.target->init(to);
        return copy_struct(*field.target, value, copy);
      }
      default: KJ_FAIL_REQUIRE("HTTP carries neither an AnyPointer nor an interface");
    }
  }

  bool copy_list(const compiled_field& element, capnp::AnyList::Reader from,
                 capnp::AnyList::Builder to) {
    using structs = capnp::List<capnp::AnyStruct>;
    using pointers = capnp::List<capnp::AnyPointer>;
    for (unsigned i = 0; i < from.size(); ++i) {
      if (element.place == compiled_field::storage::bits) {
        set_element_bits(to, element.bits.width, i, element_bits(from, element.bits.width, i));
      } else if (element.kind == value_kind::STRUCT) {
        auto copy = to.as<structs>()[i];
        if (!copy_struct(*element.target, from.as<structs>()[i], copy)) return false;
      } else if (!copy_pointer(element, from.as<pointers>()[i], to.as<pointers>()[i])) {
        return false;
      }
    }
    return true;
  }

  /// Counts `count` values against the limit, before they are allocated.
  bool charge(const compiled_field& value, std::size_t count) {
    const std::size_t words_each = value.kind == value_kind::STRUCT ? value.target->words() : 1;
    const auto words = count * std::max<std::size_t>(words_each, 1);
    if (words > words_left) return false;
    words_left -= words;
    return true;
  }
};

bool copy_within(std::size_t words_max, capnp::DynamicStruct::Reader from,
                 capnp::DynamicStruct::Builder to) {
  auto copy = to.as<capnp::AnyStruct>();
  return schema_copier{words_max}.copy_struct(*compile_schema(to.getSchema()),
                                              from.as<capnp::AnyStruct>(), copy);
}

}  // namespace

status from_capnp(std::string_view bytes, capnp::DynamicStruct::Builder out) try {
  // The copy may read each word once, so overlapping objects are an error. An element without a
  // size counts as a word, and the allowance admits a short list of them. The check follows a far
  // pointer twice, first to learn its kind.
  constexpr std::size_t allowance_words = 512;
  const auto words = bytes.size() / sizeof(capnp::word) + allowance_words;
  constexpr int depth_max = json_format::request_depth_max;
  capnp::FlatArrayMessageReader checked{as_words(bytes), {2 * words, depth_max}};
  capnp::FlatArrayMessageReader copied{as_words(bytes), {words, depth_max}};
  if (bytes.empty() || checked.getEnd() != static_cast<const void*>(bytes.end()))
    return failure{errc::invalid_input, "the request must be one unpacked Cap'n Proto message"};

  // The copy would drop an unknown field, and the handler would do less than the client has asked.
  const auto unknown = find_unknown_field(out.getSchema(), checked.getRoot<capnp::AnyPointer>());
  if (unknown) return failure{errc::invalid_input, "the request sets " + *unknown};

  const auto request = copied.getRoot<capnp::DynamicStruct>(out.getSchema());
  if (copy_within(json_format::request_struct_bytes_max / sizeof(capnp::word), request, out))
    return done{};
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
  const auto root = copy.initRoot<capnp::DynamicStruct>(value.getSchema());
  if (!copy_within(bytes_max, value, root)) return std::nullopt;

  auto bytes = to_bytes(copy);
  return bytes.size() <= bytes_max ? std::optional{std::move(bytes)} : std::nullopt;
}

std::string from_base64(std::string_view text) {
  const auto bytes = kj::decodeBase64(kj::arrayPtr(text.data(), text.size()));
  return bytes.hadErrors ? "" : std::string{bytes.begin(), bytes.end()};
}

}  // namespace understudy
