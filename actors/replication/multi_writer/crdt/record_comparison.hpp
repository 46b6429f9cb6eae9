#pragma once
/// Finds the elements in which two versions of a merged record differ, without decoding the others.
/// A write usually leaves nearly all elements of a large set or map alone.

#include "actors/replication/multi_writer/crdt/merge_plan.hpp"

#include <capnp/any.h>
#include <capnp/dynamic.h>

#include <map>
#include <optional>
#include <string_view>
#include <vector>

namespace understudy::crdt {

/// The positions of the elements in which two versions of a set or map may differ.
struct list_difference {
  std::vector<unsigned> before;
  std::vector<unsigned> after;
};

/// Walks the two versions of a set or map side by side. `before` must be sorted by key, and have
/// each key once. `after` may have any order, and of its elements with one key, the first counts.
list_difference compare_lists(const merge_plan::merged_field& merged,
                              capnp::DynamicList::Reader before, capnp::DynamicList::Reader after);

/// Returns the bytes of a struct's fields that are not pointers, such as its numbers.
std::string_view data_section_of(capnp::AnyStruct::Reader value);

/// An edit that has left the layout of a record as it was.
struct edits_in_place {
  /// For the index of each map's field, the sorted positions of the entries that have changed.
  std::map<unsigned, std::vector<unsigned>> entries;

  list_difference difference_of(const merge_plan::merged_field& merged) const;
};

/// Compares the bytes of two serialized, 8-byte aligned records, which is much faster than a walk
/// through their lists. Returns nullopt unless they differ only in the data sections of the root
/// and of the entries of maps, and each entry has kept its key.
std::optional<edits_in_place> find_edits_in_place(const merge_plan& plan, std::string_view before,
                                                  std::string_view after);

}  // namespace understudy::crdt
