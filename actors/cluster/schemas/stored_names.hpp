#pragma once
/// The names and conventions by which a program finds and interprets its stored data, apart from
/// the layouts of the types. They are part of the schema catalog.
///
/// A new version may add names, but must keep each name to which stored data may refer. The
/// exception is a whole service, which a version may drop because its files stay on the disks.

#include <compare>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace understudy {

class service;

/// Identifies a name across the versions of a program.
struct catalog_name {
  /// The catalog stores the numbers, so append new kinds.
  enum class kind : std::uint8_t {
    partitioning,  ///< Every service has one. The values are the partition keys of sample keys.
    owner,         ///< An entity type, an effect or a record kind.
    table,
    handler,
    answer_handler,
    reply,  ///< The value is the type id of a handler's reply.
    merge_annotation,
    step,  ///< The value says whether the step is final.
    undo,
    plan,  ///< The values are the stored names of the steps, in order.
    /// A field of a type that merges by annotations. The value says which cell stores the field. A
    /// field without an annotation has no value.
    merged_field
  };

  std::string service;
  kind part = kind::partitioning;
  std::string owner = {};  ///< Empty for the service itself, and for records without a kind name.
  std::string name = {};   ///< For a handler or a reply, the type id of the message.

  friend auto operator<=>(const catalog_name&, const catalog_name&) = default;
};

/// How one version of a program uses a catalog_name.
struct catalog_name_use {
  std::string label = {};  ///< The name of the struct or field in the schema, which may change.
  std::vector<std::string> values = {};
  /// False if this version stores nothing under the name, as for a request that only clients send.
  bool is_stored = true;
};

using stored_names = std::map<catalog_name, catalog_name_use>;

/// Returns the names of the program with these services.
stored_names describe_stored_names(const std::vector<service>& services);

/// Compares `own` with the names of an earlier version, and erases from `earlier` the names that
/// `own` takes over or changes. `known` has the names of all earlier versions.
/// @returns a text for each change that would lose or misread data, with the way to avoid it.
std::vector<std::string> supersede_names(stored_names& earlier, const stored_names& own,
                                         const stored_names& known);

}  // namespace understudy
