#include "actors/compare/compare.hpp"

#include "actors/compare/combinations.hpp"
#include "actors/compare/real/peers/peers.hpp"
#include "actors/compare/real/run.hpp"
#include "actors/compare/simulated/run.hpp"
#include "runtime/simulation/simulation_failure.hpp"

#include <algorithm>
#include <atomic>
#include <exception>
#include <mutex>
#include <set>
#include <stdexcept>
#include <thread>

namespace us::compare {

namespace {

/// The combinations that are asked for and that there is a service for.
std::vector<combination> chosen(const experiment& what) {
  std::vector<combination> found;
  for (const auto& each : what.real ? real_combinations() : combinations()) {
    if (!(each.keeps_records() ? what.service : what.stateless)) continue;
    if (what.real && !real_skip_reason(each).empty()) continue;
    const auto named = [&](const std::string& filter) {
      return each.name().find(filter) != std::string::npos;
    };
    if (what.only.empty() || std::ranges::any_of(what.only, named)) found.push_back(each);
  }
  if (found.empty())
    throw std::invalid_argument{
        "nothing is left to compare: name a combination that this service and this machine can "
        "have, not only other systems"};
  return found;
}

/// A slip in one of several parts of names would silently leave rows out.
void check_names(const std::vector<std::string>& filters) {
  for (const auto& filter : filters) {
    std::string names;
    bool known = false;
    for (const auto& each : real_combinations()) {
      names += "\n  " + each.name();
      known |= each.name().find(filter) != std::string::npos;
    }
    if (!known)
      throw std::invalid_argument{"no combination has \"" + filter +
                                  "\" in its name; there are:" + names};
  }
}

/// Makes all runs, several at a time: each has a cluster of its own.
class runner {
 public:
  explicit runner(const experiment& what) : what_(what), ways_(chosen(what)) {
    seen_.faults = what.faults;
    seen_.bound = what.bound;
    for (const auto& each : ways_) {
      auto& row = seen_.rows.emplace_back();
      row.name = each.name();
      row.records = each.records;
      row.clients = each.clients;
      row.keeps_records = each.keeps_records();
      row.by_faults.resize(what.faults.size());
      row.examples.resize(what.faults.size());
    }
    runs_ = ways_.size() * (1 + what.faults.size() * what.seeds);
  }

  comparison run() {
    const auto processors = std::max(1u, std::jthread::hardware_concurrency());
    std::vector<std::jthread> workers;
    // Real nodes would take each other's time, and signals come to this thread.
    if (what_.real) work();
    for (unsigned i = 0; i < (what_.jobs == 0 ? processors : what_.jobs); ++i)
      workers.emplace_back([this] { work(); });
    workers.clear();
    if (wrong_) std::rethrow_exception(wrong_);
    for (const auto way : failed_)
      std::erase_if(seen_.rows, [&](const row& each) { return each.name == ways_[way].name(); });
    if (seen_.rows.empty()) throw std::runtime_error{seen_.left_out.front()};
    for (auto& row : seen_.rows)
      for (const auto& each : row.by_faults) row.all += each;
    return std::move(seen_);
  }

 private:
  void work() {
    for (auto i = next_++; i < runs_; i = next_++) try {
        if (!failed_.contains(i % ways_.size())) make(i);
      } catch (const does_not_work& e) {
        give_up(i % ways_.size(), e.what());
      } catch (...) {
        end();
      }
  }

  /// The first exception, once all workers have seen it.
  void end() {
    const std::lock_guard lock{mutex_};
    if (!wrong_) wrong_ = std::current_exception();
    next_ = runs_;
  }

  /// Another system may fail alone. Within a handler of the exception.
  void give_up(std::size_t way, const std::string& reason) {
    if (find_peer(ways_[way]) == nullptr) return end();
    failed_.insert(way);
    seen_.left_out.push_back(ways_[way].name() + " is left out: " + reason.substr(0, reason.find('\n')));
  }

  /// The first run of a combination measures its costs; then come plans and seeds.
  void make(std::size_t number) {
    const auto way = number % ways_.size();
    const auto run_index = number / ways_.size();
    if (run_index == 0) {
      const auto cost = what_.real ? real_costs(what_, ways_[way], what_.seed)
                                   : simulate_costs(what_, ways_[way], what_.seed);
      return note([&](row& of) { of.all.cost.widen(cost); }, way);
    }
    const auto plan = (run_index - 1) % what_.faults.size();
    const auto seed = (run_index - 1) / what_.faults.size();
    auto seen = run_one(way, plan, what_.seed + seed);
    const auto counted = count(seen, what_.bound);
    for (auto& each : seen.requests) each.seen = {};  // large, and not needed any more
    note(
        [&](row& of) {
          of.by_faults[plan] += counted;
          if (seed == 0) of.examples[plan] = std::move(seen);
        },
        way);
  }

  run_record run_one(std::size_t way, std::size_t plan, std::uint64_t seed) const {
    const auto& faults = what_.faults[plan].plan;
    try {
      return what_.real ? run_for_real(what_, ways_[way], faults, seed)
                        : simulate(what_, ways_[way], faults, seed);
    } catch (const simulation_failure& e) {
      throw simulation_failure{ways_[way].name() + ", " + what_.faults[plan].name + ", seed " +
                               std::to_string(seed) + ":\n" + e.what()};
    }
  }

  template <class F>
  void note(F f, std::size_t way) {
    const std::lock_guard lock{mutex_};
    f(seen_.rows[way]);
    ++done_;
    if (what_.progress) what_.progress(done_, runs_);
  }

  const experiment& what_;
  const std::vector<combination> ways_;
  std::size_t runs_ = 0;
  std::atomic<std::size_t> next_{0};
  std::mutex mutex_;
  comparison seen_;
  std::size_t done_ = 0;
  std::exception_ptr wrong_;
  std::set<std::size_t> failed_;  ///< ways of other systems; real runs are made one by one
};

void check(const experiment& what) {
  check_names(what.only);
  if (what.faults.empty())
    throw std::invalid_argument{"there is no fault plan; \"nothing\" is one without faults"};
  for (const auto& each : what.faults)
    if (const auto reason = validate_plan(each.plan, what.nodes); !reason.empty())
      throw std::invalid_argument{each.name + ": " + reason};
  const auto asks = [](const std::function<us::service()>& make, const workload& load) {
    return !make || !load.questions().empty();
  };
  if (!asks(what.service, what.load) || !asks(what.stateless, what.stateless_load))
    throw std::invalid_argument{
        "clients have nothing to ask: give the workload reads() or writes(), or the file an "
        "[[ask]]"};
  const auto& clients = what.clients;
  if (clients.clients == 0 ||
      std::min({clients.interval, clients.timeout, clients.silence}) <= duration{0})
    throw std::invalid_argument{
        "there is no load without clients, an interval, patience and a time of silence"};
}

}  // namespace

const workload::question& workload::choose(random_source& chance) const {
  std::uint64_t all = 0;
  for (const auto& each : questions_) all += each.share;
  auto left = chance.between(1, std::max<std::uint64_t>(all, 1));
  for (const auto& each : questions_) {
    if (left <= each.share) return each;
    left -= each.share;
  }
  return questions_.back();
}

workload workload::only_writes() const {
  auto some = *this;
  std::erase_if(some.questions_,
                [](const question& each) { return each.what != seen_request::kind::write; });
  return some.questions_.empty() ? *this : some;
}

const figures& comparison::operator[](std::string_view name) const {
  const auto at = std::ranges::find(rows, name, &row::name);
  if (at == rows.end()) throw std::out_of_range{"nothing is named " + std::string{name}};
  return at->all;
}

comparison run(const experiment& what) {
  check(what);
  return runner{what}.run();
}

}  // namespace us::compare
