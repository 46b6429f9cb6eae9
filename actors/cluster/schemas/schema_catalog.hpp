#pragma once
/// The schema catalog: the layouts and names with which the versions of a program have stored data.
/// The cluster view and each backup carry a catalog, and schema_rules.hpp compares a program with
/// it.
///
/// The stored types are the records of each kind, the state and the table rows of each entity type,
/// and the messages and replies of entities and effects. A `const` request is never stored.
///
/// A nested type is described by its layout and not by its type id, because the stored bytes do not
/// contain the id.

#include <understudy/error.hpp>

#include "actors/cluster/schemas/stored_names.hpp"

#include <compare>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

class service;

/// The maximum size of an encoded catalog.
inline constexpr std::size_t catalog_bytes_max = 1u << 20;

/// One field of a struct, or one enumerant.
struct field_layout {
  static constexpr std::uint32_t no_layout = UINT32_MAX;

  std::string name;       ///< Starts with the enclosing groups, as in "address.city".
  std::string type = {};  ///< "struct", "enum", "List", or the name of another type, as "Int32".
  /// The index of the struct, the enum or the list's element in program_schemas::layouts.
  std::uint32_t layout = no_layout;
  std::uint32_t offset = 0;  ///< The position in the struct, in multiples of the field's size.
  /// The offsets and values of the union tags that select the field. Omits tags with the value 0,
  /// because an existing field may become the first member of a new union.
  std::string union_case = {};
  std::string default_value = {};  ///< Empty for zero and for a null pointer.
};

/// A struct with the fields of its groups, or an enum. A list element that is no struct is
/// described as a struct with one unnamed field, because Cap'n Proto lets such a struct replace the
/// element.
struct type_layout {
  std::string name;
  std::map<std::uint16_t, field_layout> fields = {};  ///< By ordinal.
};

/// Identifies stored data across the versions of a program.
struct stored_type {
  std::string service;
  std::string role;      ///< Contains the registered names, as in `a message to "order"`.
  std::uint64_t id = 0;  ///< The type id of a message, or 0 if the role alone identifies the data.

  friend auto operator<=>(const stored_type&, const stored_type&) = default;
};

/// The stored types of one version of a program.
struct program_schemas {
  std::string version;                              ///< See app::version.
  std::map<stored_type, std::uint32_t> types = {};  ///< The values are indexes into `layouts`.
  std::vector<type_layout> layouts = {};
  stored_names names = {};
  /// A hash of the complete types and names, which identifies the version even if app::version
  /// never changes. 0 once an operator has accepted a later, incompatible change.
  std::uint64_t fingerprint = 0;
};

/// The versions of a program, oldest first. Each keeps only the types and names that no later
/// version has taken over.
using schema_catalog = std::vector<program_schemas>;

/// The content of the cluster command `addSchemas`.
struct catalog_update {
  schema_catalog versions;
  /// If not empty, `versions` describe a backup that becomes the data of these services.
  std::set<std::string> restored_services = {};
};

/// Returns the stored types and names of the program with these services.
program_schemas describe_stored_types(const std::vector<service>& services, std::string version);

/// Returns `catalog` as a packed Cap'n Proto message.
std::string encode_catalog(const schema_catalog& catalog);
/// Decodes the output of encode_catalog(). Empty `bytes` are an empty catalog. Errors: corrupted.
result<schema_catalog> decode_catalog(std::string_view bytes);

/// Like encode_catalog() and decode_catalog(). An encoded catalog is also an encoded update.
std::string encode_catalog_update(const catalog_update& update);
result<catalog_update> decode_catalog_update(std::string_view bytes);

}  // namespace understudy
