#include "actors/replica/periodic_tasks.hpp"

#include <memory>
#include <utility>

namespace us {

namespace {

struct kept_up {
  const service::periodic_task& work;
  std::string group;
  std::function<std::optional<periodic_task_result>(const service::periodic_task&)> run;
  std::string said = {};  ///< to the log, the last time
};

void schedule_next_run(node_actor& self, const std::shared_ptr<kept_up>& what, bool more) {
  self.after(what->work.pause(more), [&self, what] {
    const auto ended = what->run(what->work);
    if (!ended) return;
    auto reason = ended->error ? ended->error->text : std::string{};
    if (!reason.empty() && reason != what->said)
      self.node().ports.log->write(severity::error, self.node().name + ": the upkeep of " +
                                                        what->group +
                                                        " failed and changed nothing: " + reason);
    what->said = std::move(reason);
    schedule_next_run(self, what, ended->more);
  });
}

}  // namespace

void keep_up(node_actor& self, const service& of, const std::string& group,
             std::function<std::optional<periodic_task_result>(const service::periodic_task&)> run) {
  for (const auto& work : of.periodic_tasks())
    schedule_next_run(self, std::make_shared<kept_up>(kept_up{work, group, run}), false);
}

}  // namespace us
