#pragma once
/// The loss journals of some data directories together, each loss once a journal, with what became
/// of it.

#include <understudy/app.hpp>

#include "runtime/storage/loss_journal/conflict_list.hpp"
#include "runtime/storage/loss_journal/loss_files.hpp"

#include <map>
#include <string>
#include <vector>

namespace understudy {

struct listed_loss {
  std::string directory;  ///< of the journal
  loss record;
  loss_state state = loss_state::LOST;
  const service::request_type* type =
      nullptr;  ///< null: the program has no such request, or none is kept

  /// The node that executed it notes it, too, unless its disk is lost.
  bool is_copy() const { return record.origin_node != record.node; }
};

struct loss_list {
  std::vector<listed_loss> losses;  ///< by journal, then in the order of execution
  std::uint64_t dropped = 0;
  std::uint64_t unreadable_bytes = 0;  ///< bytes
  struct service_conflicts {
    std::string service;
    conflict_list list;
  };
  std::vector<service_conflicts> write_conflicts;  ///< by journal, where there are any
};

/// Reads the journals of the program's services in a data directory into `list`. not_found: there
/// is no such directory, or it is none of a node; newer_format; what the disk reports.
status load_losses(loss_list& list, const app& application, const std::string& data);

/// A key for a line of text: what cannot be printed as \\xNN.
std::string escape_bytes(std::string_view bytes);
/// The first keys that it had changed, for a line of text.
std::string format_keys(const loss& lost);

/// The request as JSON, for a person or to be submitted again; empty when the program cannot read
/// it.
std::string request_json(const listed_loss& entry);

}  // namespace understudy
