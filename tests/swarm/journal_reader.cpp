#include "tests/swarm/journal_reader.hpp"

#include "actors/entity/work/stored_record.hpp"
#include "actors/replication/losses/loss_files.hpp"
#include "messages/text.hpp"
#include "tests/swarm/application.hpp"
#include "tests/swarm/excuses.hpp"

#include "apps/kv/kv.capnp.h"

namespace understudy::swarm {
namespace {

std::string request_in(const loss& lost) {
  if (lost.type != capnp::typeId<kv::Command>()) return find_tag(lost.body);
  const entities::stored_record<kv::Command> command{lost.body};
  std::string text;
  for (const auto word : command->getArguments())
    text.append(text.empty() ? "" : " ").append(text_of(word));
  return text;
}

}  // namespace

void journal_reader::read(sim::node& node) {
  // The node's own disk may fail reads.
  sim::disk_image copy{sim::random_stream{0}};
  auto files = node.disk().back_up();
  std::erase_if(files,
                [](const auto& each) { return each.second && !each.first.ends_with(".losses"); });
  copy.restore(files, false);
  const auto storage = sim::make_disk_port(std::make_shared<sim::disk_access>(copy));
  for (const auto& [path, content] : files)
    if (!content && path.ends_with("/losses"))
      read(*storage, node.name(), group_of_file(path), path);
}

void journal_reader::read(disk& storage, const std::string& node, const std::string& group,
                          const std::string& directory) {
  auto summary = read_loss_files(storage, directory,
                                 {[&](const loss& lost) {
                                    if (lost.kind != loss_kind::ACKNOWLEDGED) return;
                                    states_[{node, group, lost.key}] = loss_state::LOST;
                                    by_request_[request_in(lost)].emplace(node, group, lost.key);
                                  },
                                  [&](const loss_update& update) {
                                    auto& state = states_[{node, group, update.key}];
                                    state = next_loss_state(state, update.state);
                                  }});
  if (summary && summary->dropped > 0) overflowed_.insert(group);
}

bool journal_reader::lists(const std::string& request) const {
  const auto found = by_request_.find(request);
  return found != by_request_.end() && std::ranges::any_of(found->second, [this](const auto& each) {
           return states_.at(each) != loss_state::SURVIVED &&
                  states_.at(each) != loss_state::EXECUTED_AGAIN;
         });
}

}  // namespace understudy::swarm
