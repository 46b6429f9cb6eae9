// Scans the source tree for banned constructs. Time and randomness must enter through ports,
// concurrent work must run in actors, and no marker of unfinished work may remain.
#include "tests/tidy/source_tree.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace understudy::tidy {
namespace {

struct banned {
  std::string_view word;
  std::vector<std::string_view> folders;  ///< The folders in which the word is banned.
  std::vector<std::string_view> except;
  std::string_view instead;
};

const std::vector<banned>& banned_words() {
  static const std::vector<std::string_view> product{"messages/", "runtime/", "actors/"};
  static const std::vector<std::string_view> everything{"messages/", "runtime/", "actors/", "apps/",
                                                        "tests/"};
  const auto with = [](std::vector<std::string_view> paths, std::vector<std::string_view> further) {
    paths.insert(paths.end(), further.begin(), further.end());
    return paths;
  };
  constexpr std::string_view host = "actors/node/host/";
  constexpr std::string_view dns = "actors/failover/active_active/dns/server/";
  constexpr std::string_view lab = "actors/testkit/lab/";  // Runs simulations side by side.
  static const auto live = with(live_folders, {host});
  static const auto real_time = with(live, {"apps/", "tests/bench/"});
  static const auto may_sleep =
      with(real_time, {"tests/support/waiting.hpp", "tests/support/preload/failing_files.cpp"});
  static const std::vector<std::string_view> commands{host, "apps/cli/", "apps/guard/",
                                                      "apps/balance/"};
  constexpr auto escape = "use apps/cli/output.hpp, which escapes control characters";
  static const std::vector<banned> words{
      {"steady_clock::now", product, live, "use the clock port"},
      {"system_clock::now", product, live, "use the clock port"},
      {"high_resolution_clock", everything, {}, "use the clock port"},
      {"clock_gettime", product, live, "use the clock port"},
      {"gettimeofday", everything, {"tests/system/determinism/"}, "use the clock port"},
      {"sleep_for", everything, may_sleep, "wait for an event"},
      {"poll(nullptr", everything, real_time, "wait for an event"},
      {"sleep_until", everything, real_time, "wait for an event"},
      {"usleep(", everything, may_sleep, "wait for an event"},
      {"nanosleep(", everything, real_time, "wait for an event"},
      {" rand(", everything, {}, "use the random port"},
      {"std::rand(", everything, {}, "use the random port"},
      {"random_device", everything, real_time, "use the random port"},
      {"std::thread", {"messages/", "actors/"}, {host, dns}, "use an actor or the executor port"},
      {"std::jthread",
       {"messages/", "actors/"},
       {host, dns, lab},
       "use an actor or the executor port"},
      {"std::async", everything, {"tests/bench/"}, "use an actor or the executor port"},
      {"caf::execution_unit", everything, {"runtime/caf/"}, "use the wrappers in runtime/caf"},
      {"caf::scheduler", everything, {"runtime/caf/"}, "use the wrappers in runtime/caf"},
      {"UNDERSTUDY_CAF_1", everything, {"runtime/caf/"}, "keep the difference in runtime/caf"},
      {"caf::detail", everything, {"runtime/caf/"}, "use the wrappers in runtime/caf"},
      {"caf::atom", everything, {"runtime/caf/"}, "use the wrappers in runtime/caf"},
      {"CAF_ALLOW_UNSAFE_MESSAGE_TYPE",
       everything,
       {"runtime/caf/"},
       "send any struct with understudy::post()"},
      {"fmt::print", commands, {"apps/cli/output.hpp"}, escape},
      {"printf(", commands, {}, escape},
      {"puts(", commands, {"apps/cli/output.hpp"}, escape},
      {"std::cout", commands, {}, escape},
      {"std::cerr", commands, {}, escape},
      {"[=]", everything, {}, "name what is captured"},
      {"[=,", everything, {}, "name what is captured"},
      {"using namespace std;", everything, {}, "write std::"},
  };
  return words;
}

bool in_any(const source_file& file, const std::vector<std::string_view>& folders) {
  return std::ranges::any_of(folders, [&](std::string_view folder) { return file.in(folder); });
}

TEST(BannedWords, DoNotOccurInCode) {
  for (const auto& rule : banned_words())
    for (const auto& file : source_tree()) {
      if (!file.cpp() || !in_any(file, rule.folders) || in_any(file, rule.except)) continue;
      each_line(file.code, [&](std::string_view line, std::size_t number) {
        EXPECT_EQ(line.find(rule.word), std::string_view::npos)
            << place(file, number) << ": " << rule.word << ": " << rule.instead;
      });
    }
}

TEST(BannedWords, IncludeMarkersOfUnfinishedWork) {
  // The markers are split so that this file does not match.
  const std::vector<std::string> marks{std::string{"TO"} + "DO", std::string{"FIX"} + "ME"};
  for (const auto& file : source_tree())
    each_line(file.text, [&](std::string_view line, std::size_t number) {
      for (const auto& mark : marks)
        EXPECT_EQ(line.find(mark), std::string_view::npos) << place(file, number) << ": " << mark;
    });
}

}  // namespace
}  // namespace understudy::tidy
