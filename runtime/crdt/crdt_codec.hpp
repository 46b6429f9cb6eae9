#pragma once
/// Cuts records into cells and puts them together again, as their type's merge_plan says. Which of
/// two writes replaces the other is told by records.hpp; which is shown, by sibling_store.hpp.
///
/// What a handler did to a record is told by comparing what it was shown with what it left: a
/// counter that it raised from 5 to 7 is an addition of 2, elements of a set have come or gone.
/// Handlers know nothing of it. The fields that declare nothing lie in one cell, which each write
/// writes whole, so that a record never comes back in pieces; it notes of each of them how old its
/// value is, and the newest is shown. A record that is stored just as it was is wanted as it is:
/// all of its elements are written again.

#include "runtime/crdt/cells.hpp"
#include "runtime/crdt/merge_plan.hpp"

#include <capnp/dynamic.h>
#include <capnp/serialize.h>

#include <optional>
#include <string>
#include <string_view>

namespace understudy::crdt {

struct record_write {
  origin_id origin;
  std::optional<std::string_view> before;  ///< what its handler was shown; nullopt: no record
  std::optional<std::string_view> after;   ///< what it left; nullopt: it erased it
  bool replaces_record = false;            ///< `after` was written from nothing
};

/// The name of a field's cell; what is in a set or a map has its key behind that.
std::string cell_id(capnp::StructSchema::Field field);

/// Reads a record by its schema; where there is none, the type's defaults.
class record_message {
 public:
  explicit record_message(std::optional<std::string_view> bytes);
  capnp::DynamicStruct::Reader as(capnp::StructSchema type) {
    return reader_.getRoot<capnp::DynamicStruct>(type);
  }

 private:
  capnp::FlatArrayMessageReader reader_;
};

/// What a write does to the cells of a record, as a cells_change's bytes. `seen`: the cells that
/// are there. Records are Cap'n Proto stream messages, 8-byte aligned.
std::string encode_delta(const merge_plan& plan, const record_write& update,
                         const cell_map& current, const cell_map::tag_resolver& dot_of);

/// The record as handlers are shown it. The versions of each cell are in order, the newest first.
std::string materialize(const merge_plan& plan, const cell_map& record_cells);

}  // namespace understudy::crdt
