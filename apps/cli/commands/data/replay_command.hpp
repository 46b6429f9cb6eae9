#pragma once
/// The option `--replay` of the subcommand `losses`.

#include <understudy/app.hpp>

#include <string>
#include <vector>

namespace understudy {

struct losses_options {
  /// The directories whose journals of lost writes are read.
  std::vector<std::string> data_directories;
  bool json = false;
  bool replay = false;
  /// If true, also replays the lost writes that a node journaled as a copy of a write that another
  /// node executed.
  bool include_copies = false;
  /// If true, also replays lost requests that may already have been executed a second time.
  bool include_uncertain = false;
  /// If true, also replays lost requests whose records have been modified since the loss.
  bool overwrite = false;
  /// The lost writes to replay, each as "EPOCH/ENTRY". Empty selects all lost writes.
  std::vector<std::string> entries;
};

/// Resubmits lost writes to the running cluster. Returns exit_failed if a write was skipped or
/// failed.
int replay_losses(const app& application, const cluster_config& config,
                  const losses_options& options);

}  // namespace understudy
