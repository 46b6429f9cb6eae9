// The address owner on real interfaces: hosts a, b and c on one switch.
#include "runtime/live/addresses/live_vip_manager.hpp"
#include "runtime/live/live_clock.hpp"
#include "tests/support/network_namespaces.hpp"

#include <gtest/gtest.h>

#include <condition_variable>
#include <optional>
#include <poll.h>
#include <unistd.h>

namespace understudy {
namespace {

using namespace std::chrono_literals;
using test::netns_guard;
using test::network_namespaces;

constexpr auto deadline = 20s;

/// What a worker's thread has reported; the test waits for more.
template <class T>
class told {
 public:
  void add(T what) {
    std::lock_guard lock{mutex_};
    all_.push_back(std::move(what));
    changed_.notify_all();
  }
  /// The next that `fits`, in the order told.
  template <class Fits>
  std::optional<T> wait_for(Fits fits) {
    std::unique_lock lock{mutex_};
    std::optional<T> found;
    changed_.wait_for(lock, deadline, [&] {
      while (!found && read_ < all_.size())
        if (fits(all_[read_++])) found = all_[read_ - 1];
      return found.has_value();
    });
    return found;
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<T> all_;
  std::size_t read_ = 0;
};

time_point in(duration from_now) {
  return monotonic_now() + from_now;
}

class AddressOwner : public ::testing::Test {
 protected:
  void SetUp() override {
    if (auto why = test::netns_skip_reason(); !why.empty()) GTEST_SKIP() << why;
    net_.emplace(std::vector<std::string>{"a", "b", "c"});
  }

  std::unique_ptr<vip_worker> open_at(const std::string& host, unsigned lifetime_s = 0) {
    netns_guard there{*net_, host};
    left_.clear();
    auto made = vip_worker::open({"e0", {v4_, v6_}, lifetime_s}, left_);
    EXPECT_TRUE(made) << made.error().text;
    (*made)->watch([this](const vip_event& event) { events_.add(event); });
    release(**made);  // commands run in order: only from here on no event is missed
    return std::move(*made);
  }
  bool assume(vip_worker& owner, duration length = 1h) {
    told<bool> answer;
    owner.acquire(in(length), [&](const status& s) { answer.add(static_cast<bool>(s)); });
    return answer.wait_for([](bool) { return true; }).value_or(false);
  }
  void release(vip_worker& owner) {
    told<bool> answer;
    owner.release([&](const status& s) { answer.add(static_cast<bool>(s)); });
    EXPECT_TRUE(answer.wait_for([](bool well) { return well; }));
  }
  std::optional<vip_event> event(vip_event_kind kind) {
    return events_.wait_for([kind](const vip_event& e) { return e.kind == kind; });
  }
  bool both_at(const std::string& host) {
    return net_->has_address(host, "10.77.0.100") && net_->has_address(host, "fd77::100");
  }
  bool none_at(const std::string& host) {
    return !net_->has_address(host, "10.77.0.100") && !net_->has_address(host, "fd77::100");
  }
  /// What `ip` says there.
  std::string shown(const std::string& host, std::vector<std::string> words) {
    std::string text;
    words.insert(words.begin(), {"ip", "-n", net_->namespace_of(host)});
    EXPECT_EQ(test::run_command(words, &text), 0) << text;
    return text;
  }
  bool reaches(const std::string& host, const std::string& address) {
    std::string text;
    return test::run_command({"ip", "netns", "exec", net_->namespace_of(host), "ping", "-c", "1",
                              "-w", "20", address},
                             &text) == 0;
  }
  /// Waits until the socket hears a claim of one of our addresses.
  std::optional<neighbour::claim> hear(const packet_socket& s, const ip_prefix& address) {
    const auto end = in(deadline);
    while (in(0s) < end) {
      pollfd watched{s.descriptor(), POLLIN, 0};
      (void)::poll(&watched, 1, 1000);
      while (auto claim = s.next_claim())
        if (claim->address.bytes == address.bytes) return claim;
    }
    return std::nullopt;
  }

  ip_prefix v4_ = *parse_ip_prefix("10.77.0.100/24");
  ip_prefix v6_ = *parse_ip_prefix("fd77::100/64");
  std::optional<network_namespaces> net_;
  std::vector<ip_prefix> left_;
  told<vip_event> events_;
};

TEST_F(AddressOwner, AddsAndRemovesBothFamilies) {
  auto owner = open_at("a");
  EXPECT_TRUE(none_at("a"));
  ASSERT_TRUE(assume(*owner));
  EXPECT_TRUE(both_at("a"));
  release(*owner);
  EXPECT_TRUE(none_at("a"));
}

TEST_F(AddressOwner, AnnouncesWhatItAssumes) {
  auto owner = open_at("a");
  std::vector<packet_socket> listening;
  {
    netns_guard there{*net_, "c"};
    const auto index = (*(*netlink::open())->interface("e0")).index;
    listening.push_back(std::move(*packet_socket::open(index, packet_socket::family::arp)));
    listening.push_back(
        std::move(*packet_socket::open(index, packet_socket::family::neighbour_discovery)));
  }
  ASSERT_TRUE(assume(*owner));
  for (const auto& [s, address] : {std::pair{&listening[0], v4_}, {&listening[1], v6_}}) {
    const auto claim = hear(*s, address);
    ASSERT_TRUE(claim) << to_string(address);
    EXPECT_EQ(claim->mac, owner->interface().hardware);
  }
}

TEST_F(AddressOwner, LetsGoWhenItsTimeIsOverThoughNobodyTellsIt) {
  auto owner = open_at("a");
  ASSERT_TRUE(assume(*owner, 50ms));
  ASSERT_TRUE(event(vip_event_kind::expired));
  EXPECT_TRUE(none_at("a"));
}

TEST_F(AddressOwner, RefusesToAssumeForATimeThatIsOver) {
  auto owner = open_at("a");
  EXPECT_FALSE(assume(*owner, -1ms));
  EXPECT_TRUE(none_at("a"));
}

TEST_F(AddressOwner, RemovesWhatAFormerProcessLeft) {
  for (const unsigned lifetime_s : {0u, 1000u}) {
    {
      netns_guard there{*net_, "a"};
      const auto opened = netlink::open();
      const auto& kernel = *opened;
      const auto index = (*kernel->interface("e0")).index;
      for (const auto& address : {v4_, v6_}) ASSERT_TRUE(kernel->add(index, address, lifetime_s));
    }
    auto owner = open_at("a");
    EXPECT_EQ(left_, (std::vector{v4_, v6_}));
    EXPECT_TRUE(none_at("a"));
  }
}

// acassen/keepalived#353
TEST_F(AddressOwner, NeitherTakesNorRemovesWhatSomebodyElseHasSet) {
  for (const auto* address :
       {"10.77.0.100/24", "10.77.0.100/32", "fd77::100/64", "fd77::100/128"}) {
    SCOPED_TRACE(address);
    net_->ip("a", {"addr", "add", address, "dev", "e0", "nodad"});
    {
      auto owner = open_at("a");
      EXPECT_TRUE(left_.empty());
      EXPECT_FALSE(assume(*owner));
      told<std::vector<hardware_address>> answer;
      owner->probe(10ms, [&](std::vector<hardware_address> who) { answer.add(std::move(who)); });
      const std::vector expected{owner->interface().hardware};
      EXPECT_TRUE(answer.wait_for([&](const auto& who) { return who == expected; }));
      release(*owner);
    }
    EXPECT_NE(shown("a", {"addr", "show", "dev", "e0"}).find(address), std::string::npos);
    net_->ip("a", {"addr", "del", address, "dev", "e0"});
  }
}

// A network service that is restarted removes all addresses and sets its own ones again.
TEST_F(AddressOwner, TheMachinesOwnAddressesMayBeSetAnewMeanwhile) {
  auto owner = open_at("a");
  ASSERT_TRUE(assume(*owner));
  net_->ip("a", {"addr", "flush", "dev", "e0", "scope", "global"});
  ASSERT_TRUE(event(vip_event_kind::removed));
  ASSERT_TRUE(assume(*owner));
  net_->ip("a", {"addr", "add", "10.77.0.1/24", "dev", "e0"});
  net_->ip("a", {"addr", "add", "fd77::1/64", "dev", "e0", "nodad"});
  release(*owner);
  EXPECT_TRUE(none_at("a"));
  EXPECT_TRUE(net_->has_address("a", "10.77.0.1"));
  EXPECT_TRUE(net_->has_address("a", "fd77::1"));
  for (const auto* neighbour : {"10.77.0.2", "fd77::2"}) EXPECT_TRUE(reaches("a", neighbour));
}

// With a lifetime the kernel would let the machine's own route to its neighbours expire, too.
TEST_F(AddressOwner, LeavesTheMachinesOwnRoutesAlone) {
  const auto before = shown("a", {"-6", "route", "show", "fd77::/64"});
  auto owner = open_at("a", 1000);
  ASSERT_TRUE(assume(*owner));
  ASSERT_TRUE(assume(*owner)) << "renewed";
  EXPECT_EQ(shown("a", {"-6", "route", "show", "fd77::/64", "proto", "kernel"}),
            shown("b", {"-6", "route", "show", "fd77::/64", "proto", "kernel"}));
  release(*owner);
  EXPECT_EQ(shown("a", {"-6", "route", "show", "fd77::/64"}), before);
}

TEST_F(AddressOwner, AnswersNeighboursWhereTheInterfaceHasNoOtherAddress) {
  net_->ip("a", {"addr", "flush", "dev", "e0", "scope", "global"});
  auto owner = open_at("a");
  ASSERT_TRUE(assume(*owner));
  for (const auto* address : {"10.77.0.100", "fd77::100"}) EXPECT_TRUE(reaches("c", address));
}

// kube-vip/kube-vip#1198: a connection from an address that moves away would break.
TEST_F(AddressOwner, TheMachinesOwnConnectionsDoNotBeginThere) {
  auto owner = open_at("a");
  ASSERT_TRUE(assume(*owner));
  // By the longest common prefix alone (RFC 6724, rule 8) it would be chosen as the source.
  for (const auto* to : {"10.77.0.101", "fd77::101"})
    EXPECT_EQ(shown("a", {"route", "get", to}).find("::100 "), std::string::npos);
  EXPECT_NE(shown("a", {"route", "get", "fd77::101"}).find("src fd77::1 "), std::string::npos);
  EXPECT_NE(shown("a", {"route", "get", "10.77.0.101"}).find("src 10.77.0.1 "), std::string::npos);
}

// A bond whose first card failed. acassen/keepalived#1112, #2298
TEST_F(AddressOwner, AnnouncesTheHardwareAddressThatTheInterfaceHasNow) {
  auto owner = open_at("a");
  std::optional<packet_socket> listening;
  {
    netns_guard there{*net_, "c"};
    const auto index = (*(*netlink::open())->interface("e0")).index;
    listening = std::move(*packet_socket::open(index, packet_socket::family::arp));
  }
  net_->ip("a", {"link", "set", "e0", "address", "02:00:00:00:00:0a"});
  ASSERT_TRUE(event(vip_event_kind::mac_changed));
  ASSERT_TRUE(assume(*owner));
  const auto claim = hear(*listening, v4_);
  ASSERT_TRUE(claim);
  EXPECT_EQ(to_string(claim->mac), "02:00:00:00:00:0a");
}

TEST_F(AddressOwner, GoesOnWithAnInterfaceThatWasTakenAwayAndCameBack) {
  auto owner = open_at("a");
  ASSERT_TRUE(assume(*owner));
  net_->ip("a", {"link", "del", "e0"});
  ASSERT_TRUE(event(vip_event_kind::link_down));
  EXPECT_FALSE(assume(*owner));
  net_->add_interface("a");
  net_->ip("a", {"link", "set", "e0", "up"});
  ASSERT_TRUE(event(vip_event_kind::link_up));
  ASSERT_TRUE(assume(*owner));
  EXPECT_TRUE(both_at("a"));
  EXPECT_TRUE(reaches("c", "10.77.0.100"));
}

TEST_F(AddressOwner, KnowsItsInterfaceByName) {
  auto owner = open_at("a");
  net_->ip("a", {"link", "set", "e0", "down"});
  net_->ip("a", {"link", "set", "e0", "name", "e9"});
  net_->ip("a", {"link", "set", "e9", "up"});
  ASSERT_TRUE(event(vip_event_kind::link_down));
  EXPECT_FALSE(assume(*owner));
  net_->ip("a", {"link", "set", "e9", "down"});
  net_->ip("a", {"link", "set", "e9", "name", "e0"});
  net_->ip("a", {"link", "set", "e0", "up"});
  ASSERT_TRUE(event(vip_event_kind::link_up));
  EXPECT_TRUE(assume(*owner));
}

TEST_F(AddressOwner, RemovesThemWhenItEnds) {
  {
    auto owner = open_at("a");
    ASSERT_TRUE(assume(*owner));
  }
  EXPECT_TRUE(none_at("a"));
}

TEST_F(AddressOwner, FindsAStrangerByProbing) {
  for (const auto* address : {"10.77.0.100/24", "fd77::100/64"}) {
    SCOPED_TRACE(address);
    net_->ip("c", {"addr", "add", address, "dev", "e0", "nodad"});
    auto owner = open_at("a");
    auto other = open_at("b");
    told<std::vector<hardware_address>> answer;
    owner->probe(1s, [&](std::vector<hardware_address> who) { answer.add(std::move(who)); });
    const auto who = answer.wait_for([](const auto&) { return true; });
    ASSERT_TRUE(who);
    EXPECT_EQ(who->size(), 1u);
    net_->ip("c", {"addr", "del", address, "dev", "e0"});
  }
}

TEST_F(AddressOwner, ProbesInVainWhenNobodyHasThem) {
  auto owner = open_at("a");
  told<std::vector<hardware_address>> answer;
  owner->probe(50ms, [&](std::vector<hardware_address> who) { answer.add(std::move(who)); });
  EXPECT_TRUE(answer.wait_for([](const auto& who) { return who.empty(); }));
}

TEST_F(AddressOwner, ReportsAnotherThatSaysItHasThem) {
  auto owner = open_at("a");
  auto rival = open_at("b");
  ASSERT_TRUE(assume(*owner));
  ASSERT_TRUE(assume(*rival));
  const auto duplicate = events_.wait_for([&](const vip_event& e) {
    return e.kind == vip_event_kind::duplicate && e.claimed_by == rival->interface().hardware;
  });
  ASSERT_TRUE(duplicate);
  EXPECT_NE(duplicate->reason.find(to_string(rival->interface().hardware)), std::string::npos);
}

TEST_F(AddressOwner, ReportsThatAnotherProgramRemovedOne) {
  auto owner = open_at("a");
  ASSERT_TRUE(assume(*owner));
  net_->ip("a", {"addr", "del", "10.77.0.100/32", "dev", "e0"});
  EXPECT_TRUE(event(vip_event_kind::removed));
}

TEST_F(AddressOwner, SeesItsLinkGoDownAndUp) {
  auto owner = open_at("a");
  EXPECT_TRUE(owner->interface().up);
  net_->set_link_up("a", false);
  EXPECT_TRUE(event(vip_event_kind::link_down));
  net_->set_link_up("a", true);
  EXPECT_TRUE(event(vip_event_kind::link_up));
}

TEST_F(AddressOwner, SaysThatAnInterfaceIsMissing) {
  netns_guard there{*net_, "a"};
  const auto made = vip_worker::open({"nosuch0", {v4_}, 0}, left_);
  ASSERT_FALSE(made);
  EXPECT_NE(made.error().text.find("there is no interface nosuch0"), std::string::npos);
}

// The kernel removes the address when its lifetime ends, even if the process that set it is dead.
TEST_F(AddressOwner, LeavesTheAddressToTheKernelForItsLifetimeOnly) {
  {
    netns_guard there{*net_, "a"};
    auto kernel = netlink::open();
    ASSERT_TRUE(kernel);
    const auto index = (*(*kernel)->interface("e0")).index;
    ASSERT_TRUE((*kernel)->add(index, v4_, 1));
    ASSERT_TRUE((*kernel)->add(index, v6_, 1));
    auto monitor = netlink_monitor::open(
        {[](const std::string&, int, const auto&) {}, [](int, const ip_prefix&) {}});
    const auto end = in(deadline);
    while (!none_at("a") && in(0s) < end) {
      pollfd watched{(*monitor)->descriptor(), POLLIN, 0};
      (void)::poll(&watched, 1, 1000);
      (void)(*monitor)->read();
    }
  }
  EXPECT_TRUE(none_at("a"));
}

TEST(NetworkCapabilities, AreSaidToBeMissing) {
  if (auto why = test::netns_skip_reason(); !why.empty()) GTEST_SKIP() << why;
  EXPECT_EXIT(
      {
        if (::setuid(65534) != 0) std::exit(3);
        const auto able = check_network_capabilities();
        std::fprintf(stderr, "%s\n", able ? "able" : able.error().text.c_str());
        std::exit(able ? 1 : 0);
      },
      ::testing::ExitedWithCode(0), "needs CAP_NET_ADMIN and CAP_NET_RAW");
}

}  // namespace
}  // namespace understudy
