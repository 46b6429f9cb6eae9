#pragma once
/// Maps Redis commands to the series of the node's telemetry, so that the request metrics show the
/// command's name. Only names from the command table become labels.

#include "apps/kv/commands/commands.hpp"
#include "runtime/node/telemetry/telemetry.hpp"

#include <vector>

namespace kv {

class command_meter {
 public:
  explicit command_meter(std::shared_ptr<understudy::telemetry> recorder)
      : recorder_(std::move(recorder)), series_(commands().size()) {}

  /// Returns the series of `spec`, which must be an element of commands().
  understudy::request_series series_of(const command& spec) {
    auto& found = series_[static_cast<std::size_t>(&spec - commands().data())];
    if (found.is_none()) found = recorder_->series("kv", spec.name);
    return found;
  }

  /// Counts a command that the service client does not count. `spec` is null for an unknown
  /// command.
  void record(const command* spec, understudy::request_result result,
              understudy::duration latency = {}) {
    const understudy::request_sample sample{
        spec != nullptr ? series_of(*spec) : recorder_->series("kv"), result, latency};
    recorder_->record({&sample, 1});
  }

 private:
  std::shared_ptr<understudy::telemetry> recorder_;
  std::vector<understudy::request_series> series_;  ///< By position in commands().
};

}  // namespace kv
