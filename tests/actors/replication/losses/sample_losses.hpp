#pragma once
/// Sample losses for the loss journal tests, and a helper that reads a journal directory as lines
/// of text.

#include "actors/replication/losses/loss_files.hpp"

#include <map>
#include <string>
#include <vector>

namespace understudy::test {

inline loss sample_loss(std::uint64_t epoch, std::uint64_t index, std::uint32_t position = 0) {
  loss lost_write;
  lost_write.key = {{epoch}, {index}, position};
  lost_write.service = "kv";
  lost_write.origin_node = "a";
  lost_write.node = "b";
  lost_write.reason = "leader c of epoch 9 does not have it";
  lost_write.executed_at_ms = 1000;
  lost_write.lost_at_ms = 2000;
  lost_write.session = {7};
  lost_write.sequence = {index};
  lost_write.keys = {"x", std::string{"\0y", 2}};
  lost_write.type = 0xfeed;
  lost_write.body = "request";
  return lost_write;
}

inline std::string line_of(const loss& lost_write) {
  return "loss " + understudy::to_string(lost_write.key.epoch) + " " +
         understudy::to_string(lost_write.key.index) + " " +
         std::to_string(lost_write.key.position);
}
inline std::string line_of(const loss_update& update) {
  return "mark " + understudy::to_string(update.key.epoch) + " " +
         understudy::to_string(update.key.index) + " " + understudy::to_string(update.state);
}

struct seen_losses {
  std::vector<std::string> lines;
  loss_files_summary files;
};

inline seen_losses read_losses(disk& where, const std::string& directory) {
  seen_losses seen;
  auto read =
      read_loss_files(where, directory,
                      {[&](const loss& lost_write) { seen.lines.push_back(line_of(lost_write)); },
                       [&](const loss_update& update) { seen.lines.push_back(line_of(update)); }});
  if (!read)
    seen.lines.push_back(read.error().text);
  else
    seen.files = *read;
  return seen;
}

}  // namespace understudy::test
