#include "messages/well_formed.hpp"

#include "messages/frame.hpp"

#include <capnp/dynamic.h>
#include <kj/exception.h>

#include <unordered_map>
#include <vector>

namespace understudy {

namespace {

/// A field that is a pointer, or a group, which may contain pointers.
struct checked_field {
  capnp::Type type;
  std::optional<unsigned> pointer_index;  ///< Nullopt for a group.
  std::uint16_t discriminant = capnp::schema::Field::NO_DISCRIMINANT;
  std::size_t discriminant_offset = 0;  ///< In units of 16 bits.
  /// The fields of the struct or group, or of the structs in the list. Null for other types.
  const std::vector<checked_field>* inner = nullptr;
};

bool is_checked_pointer(capnp::Type type) {
  return type.isText() || type.isData() || type.isList() || type.isStruct();
}

/// Returns the type of the elements in a list of any depth, or else `type` itself.
capnp::Type innermost_type(capnp::Type type) {
  while (type.isList()) type = type.asList().getElementType();
  return type;
}

/// Caches its results, because reading a schema takes much longer than checking a struct. A result
/// points to those of the structs below it, so a message needs only one lookup.
const std::vector<checked_field>& checked_fields(capnp::StructSchema schema) {
  using hash = decltype([](capnp::StructSchema each) { return each.hashCode(); });
  thread_local std::unordered_map<capnp::StructSchema, std::vector<checked_field>, hash> cache;
  const auto [entry, is_new] = cache.try_emplace(schema);
  auto& fields = entry->second;  // Unlike the iterator, this survives the recursion below.
  if (!is_new) return fields;
  for (const auto field : schema.getFields()) {
    const auto proto = field.getProto();
    if (!is_checked_pointer(field.getType())) continue;
    const auto innermost = innermost_type(field.getType());
    fields.push_back({field.getType(),
                      proto.isSlot() ? std::optional{proto.getSlot().getOffset()} : std::nullopt,
                      proto.getDiscriminantValue(),
                      schema.getProto().getStruct().getDiscriminantOffset(),
                      innermost.isStruct() ? &checked_fields(innermost.asStruct()) : nullptr});
  }
  return fields;
}

/// Returns false for a member of a union that holds another member.
bool is_active(const checked_field& field, capnp::AnyStruct::Reader value) {
  if (field.discriminant == capnp::schema::Field::NO_DISCRIMINANT) return true;
  const auto data = value.getDataSection();
  const auto at = 2 * field.discriminant_offset;
  return field.discriminant == (at + 1 < data.size() ? data[at] | data[at + 1] << 8 : 0);
}

void read_pointer(const capnp::Type& type, const std::vector<checked_field>* inner,
                  capnp::AnyPointer::Reader pointer);

void read_fields(const std::vector<checked_field>& fields, capnp::AnyStruct::Reader value) {
  const auto pointers = value.getPointerSection();
  for (const auto& field : fields) {
    if (!is_active(field, value)) continue;
    if (!field.pointer_index)
      read_fields(*field.inner, value);
    else if (*field.pointer_index < pointers.size())
      read_pointer(field.type, field.inner, pointers[*field.pointer_index]);
  }
}

/// Follows `pointer` and all declared pointers below it, as the generated accessors do. See
/// checked_field for `inner`.
void read_pointer(const capnp::Type& type, const std::vector<checked_field>* inner,
                  capnp::AnyPointer::Reader pointer) {
  if (type.isText()) return (void)pointer.getAs<capnp::Text>();
  if (type.isData()) return (void)pointer.getAs<capnp::Data>();
  if (pointer.isNull()) return;
  if (type.isStruct()) return read_fields(*inner, pointer.getAs<capnp::AnyStruct>());
  (void)pointer.getAs<capnp::DynamicList>(type.asList());
  const auto element = type.asList().getElementType();
  if (!is_checked_pointer(element)) return;
  // A list of pointers can be read as a list of structs that have one pointer each.
  const auto elements = pointer.getAs<capnp::AnyList>().as<capnp::List<capnp::AnyStruct>>();
  if (!element.isStruct()) {
    for (const auto each : elements) read_pointer(element, inner, each.getPointerSection()[0]);
    return;
  }
  for (const auto each : elements) read_fields(*inner, each);
}

}  // namespace

bool is_well_formed(capnp::StructSchema schema, capnp::AnyPointer::Reader root) try {
  (void)root.targetSize();  // Also follows the pointers that the schema does not describe.
  read_pointer(schema, &checked_fields(schema), root);
  return true;
} catch (const kj::Exception&) {
  return false;
}

bool is_well_formed(capnp::StructSchema schema, kj::ArrayPtr<const capnp::word> message) try {
  capnp::FlatArrayMessageReader reader{message, reader_options(message.size())};
  return is_well_formed(schema, reader.getRoot<capnp::AnyPointer>());
} catch (const kj::Exception&) {
  return false;
}

}  // namespace understudy
