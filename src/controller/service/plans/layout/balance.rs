//! Evens out racks, then the replicas of each topic and of all topics, and then first replicas.
//!
//! A broker's share of replicas follows its [weight](Layout::weigh). Even numbers usually give even
//! bytes. If they leave one disk much fuller than another, the bytes come first.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use yakt_metadata::BrokerId;

use super::{Layout, Load};

/// Numbers and bytes may undo each other's steps. They get this many rounds to agree.
const ROUNDS_MAX: usize = 8;

/// A detour reads all partitions for each pair of brokers. Above this product, there are enough
/// direct steps.
const DETOUR_WORK_MAX: usize = 20_000_000;

/// A partition, the broker that hands over its load, and the receiver.
type Step = (usize, BrokerId, BrokerId);

/// One search for steps.
struct Pass {
    load: Load,
    /// The topic that is evened out. `None` evens out the sums, and makes no topic less even.
    topic: Option<usize>,
    /// Whether no step may make one disk much fuller than another.
    minds_bytes: bool,
    /// The partitions in which each broker may hand over its load.
    offers: BTreeMap<BrokerId, Vec<usize>>,
    /// For each receiver, a search continues where it stopped.
    searched: BTreeMap<(BrokerId, BrokerId), usize>,
    /// The same for each rack, because most replicas may not leave theirs.
    searched_racks: BTreeMap<(BrokerId, usize), usize>,
}

/// The burden in the topic, that in all topics, the level, and the broker.
type Rank = ([u128; 3], BrokerId);

impl Layout {
    /// Afterwards a second plan finds nothing to copy, so that a job ends.
    pub(in crate::service::plans) fn rebalance(&mut self) {
        self.spread_racks();
        if !self.settle(false) || self.even_out_shares() {
            self.undo_all();
            let is_due = self.spread_racks() | self.has_uneven_shares();
            if !self.settle(true) && !is_due {
                self.undo_all();
            }
        }
        while self.even_out_topics(Load::Leadership, false) {}
    }

    /// Spreads each partition over as many racks as possible. Returns whether anything changed.
    pub(in crate::service::plans) fn spread_racks(&mut self) -> bool {
        let mut has_changed = false;
        for place in self.movable() {
            while let Some((from, to)) = self.rack_repair(place) {
                self.hand_over(Load::Replica, place, from, to);
                has_changed = true;
            }
        }
        has_changed
    }

    /// A step that spreads a partition over more racks.
    fn rack_repair(&self, place: usize) -> Option<(BrokerId, BrokerId)> {
        let active = self.replicas(place).iter().copied().filter(|id| self.brokers[id].is_target);
        let from = active
            .max_by_key(|id| (self.in_rack(place, *id, Some(*id)), self.fullness(place, *id)))?;
        let crowd = Some(self.in_rack(place, from, Some(from))).filter(|others| *others > 0)?;
        let to = self.best_target(place, Some(from))?;
        (self.in_rack(place, to, Some(from)) < crowd).then_some((from, to))
    }

    /// Evens out the replicas. Returns whether a round has found no further step.
    fn settle(&mut self, minds_bytes: bool) -> bool {
        // Without sizes, each step lowers the same measure, so the rounds end.
        let rounds = if self.size == 0 { usize::MAX } else { ROUNDS_MAX };
        (0..rounds).any(|_| {
            !(self.even_out_topics(Load::Replica, minds_bytes)
                | self.even_out_bytes()
                | (minds_bytes && self.even_out_shares()))
        })
    }

    /// Evens out each topic, and then the sums. Returns whether anything changed.
    fn even_out_topics(&mut self, load: Load, minds_bytes: bool) -> bool {
        let mut has_changed = false;
        for topic in (0..self.topics.len()).map(Some).chain([None]) {
            if topic.is_some_and(|it| self.topics[it].most(load) < 2) {
                continue;
            }
            let offers = match topic {
                Some(topic) => self.offers(load, &self.topics[topic].places),
                None if self.is_even(load) => continue,
                None => self.offers(load, &self.scattered()),
            };
            let (searched, searched_racks) = Default::default();
            let mut pass = Pass { load, topic, minds_bytes, offers, searched, searched_racks };
            has_changed |= self.even_out(&mut pass);
        }
        has_changed
    }

    /// Whether no target could hand over load, by the sums of all topics.
    fn is_even(&self, load: Load) -> bool {
        let burdens =
            |change| self.targets.iter().map(move |id| self.burden(load, None, *id, change));
        burdens(-1).max() < burdens(1).min()
    }

    /// To pass a new replica on costs nothing, and to change a planned move costs no further one. So
    /// those partitions come first.
    fn offers(&self, load: Load, places: &[usize]) -> BTreeMap<BrokerId, Vec<usize>> {
        let mut all = BTreeMap::<_, [Vec<_>; 3]>::new();
        for place in places {
            let (origin, holders) =
                (self.origins.get(place), if load == Load::Replica { usize::MAX } else { 1 });
            for id in self.replicas(*place).iter().take(holders) {
                let cost = origin.map_or(2, |it| usize::from(it.contains(id)));
                all.entry(*id).or_default()[cost].push(*place);
            }
        }
        all.into_iter().map(|(id, lists)| (id, lists.concat())).collect()
    }

    /// Hands load from the fullest brokers to emptier ones. Returns whether anything changed.
    fn even_out(&mut self, pass: &mut Pass) -> bool {
        let ranks = |it: &Self, pass: &Pass, id| [-1, 1].map(|change| it.rank(pass, id, change));
        let mut receivers: BTreeSet<_> =
            self.targets.iter().map(|id| self.rank(pass, *id, 1)).collect();
        let givers = pass.offers.keys().filter(|id| self.brokers[*id].is_target);
        let mut givers: BTreeSet<_> = givers.map(|id| self.rank(pass, *id, -1)).collect();
        let mut has_changed = false;
        while let Some(&([burden, ..], from)) = givers.last()
            && receivers.first().is_some_and(|(least, _)| least[0] <= burden)
        {
            let steps = self.chain(pass, from, &receivers).unwrap_or_else(|stuck| {
                givers.retain(|it| !stuck.contains(&it.1));
                Vec::new()
            });
            for (place, from, to) in steps {
                let before = [from, to].map(|id| ranks(self, pass, id));
                self.hand_over(pass.load, place, from, to);
                for [giving, receiving] in before {
                    let after = ranks(self, pass, giving.1);
                    let is_giver = givers.remove(&giving);
                    givers.extend(is_giver.then_some(after[0]));
                    receivers.remove(&receiving);
                    receivers.insert(after[1]);
                }
                has_changed = true;
            }
        }
        has_changed
    }

    /// The load of a broker after a `change`, for its weight. Every broker leads alike.
    fn burden(&self, load: Load, topic: Option<usize>, id: BrokerId, change: isize) -> u128 {
        let amount = match (topic, load) {
            (Some(topic), _) => self.topics[topic].count(load, id),
            (None, Load::Replica) => self.stored(id),
            (None, Load::Leadership) => self.led(id),
        };
        let amount = amount.saturating_add_signed(change) as u64;
        if load == Load::Replica { self.per_weight(id, amount) } else { amount.into() }
    }

    fn rank(&self, pass: &Pass, id: BrokerId, change: isize) -> Rank {
        let [own, sum] = [pass.topic, None].map(|it| self.burden(pass.load, it, id, change));
        ([own, sum, self.level(id)], id)
    }

    /// Whether a step in this partition leaves its topic as even as it is.
    pub(super) fn keeps_topic(&self, load: Load, (place, from, to): Step) -> bool {
        let topic = Some(self.partitions[place].topic);
        self.burden(load, topic, to, 0) < self.burden(load, topic, from, 0)
    }

    /// The fewest steps, in different partitions, that take one unit from `start` to a broker that
    /// then has no more than `start`. The error has the brokers for which no such steps exist.
    fn chain(
        &self,
        pass: &mut Pass,
        start: BrokerId,
        receivers: &BTreeSet<Rank>,
    ) -> Result<Vec<Step>, BTreeSet<BrokerId>> {
        let (load, topic) = (pass.load, pass.topic);
        let is_goal = |id| self.burden(load, topic, id, 1) <= self.burden(load, topic, start, -1);
        let others = receivers.iter().map(|it| it.1).filter(|id| *id != start);
        let mut goals = others.clone().take_while(|id| is_goal(*id));
        if let Some(step) =
            goals.find_map(|to| Some((self.offer(pass, start, to, &[])?, start, to)))
        {
            return Ok(vec![step]);
        }
        let mut unreached: Vec<_> = others.collect();
        let (mut open, mut reached) = (VecDeque::from([(start, Vec::new())]), BTreeSet::new());
        while let Some((from, steps)) = open.pop_front() {
            reached.insert(from);
            for to in std::mem::take(&mut unreached) {
                let direct = self.offer(pass, from, to, &steps).map(|it| vec![(it, from, to)]);
                let Some(further) = direct.or_else(|| self.detour(pass, from, to, &steps)) else {
                    unreached.push(to);
                    continue;
                };
                let steps = [&steps[..], &further].concat();
                if is_goal(to) {
                    return Ok(steps);
                }
                open.push_back((to, steps));
            }
        }
        Err(reached)
    }

    /// A partition without one of the `earlier` steps, in which `from` can hand its load to `to`.
    fn offer(
        &self,
        pass: &mut Pass,
        from: BrokerId,
        to: BrokerId,
        earlier: &[Step],
    ) -> Option<usize> {
        let Pass { load, topic, minds_bytes, ref offers, ref mut searched, ref mut searched_racks } =
            *pass;
        let is_possible = |place: &usize| {
            let replicas = self.replicas(*place);
            let is_legal = match load {
                Load::Leadership => replicas.first() == Some(&from) && replicas.contains(&to),
                Load::Replica => self.may_take(*place, from, to),
            };
            is_legal
                && (topic.is_some() || self.keeps_topic(load, (*place, from, to)))
                && (!minds_bytes || self.keeps_shares(*place, from, to))
        };
        let places = offers.get(&from)?;
        let first = searched_racks.entry((from, self.brokers[&to].rack)).or_default();
        let is_bound =
            |place: &&usize| load == Load::Replica && !self.keeps_racks(**place, from, to);
        *first += places[*first..].iter().take_while(is_bound).count();
        places.get(*first)?;
        let searched = searched.entry((from, to)).or_insert(*first);
        *searched += places[*searched..].iter().take_while(|place| !is_possible(place)).count();
        let is_unused = |place: &usize| earlier.iter().all(|step| step.0 != *place);
        places[*searched..].iter().copied().find(|place| is_unused(place) && is_possible(place))
    }

    /// Two steps in one topic that hand a leadership from `from` to `to`, through a third broker.
    /// Each alone may make the topic less even.
    fn detour(
        &self,
        pass: &Pass,
        from: BrokerId,
        to: BrokerId,
        earlier: &[Step],
    ) -> Option<Vec<Step>> {
        let work = self.partitions.len().saturating_mul(self.targets.len().pow(2));
        if pass.load == Load::Replica || pass.topic.is_some() || work > DETOUR_WORK_MAX {
            return None;
        }
        let is_used = |topic| earlier.iter().any(|step| self.partitions[step.0].topic == topic);
        let mut topics = self.topics.iter().enumerate().filter(|(number, it)| {
            it.count(pass.load, to) < it.count(pass.load, from) && !is_used(*number)
        });
        topics.find_map(|(_, topic)| {
            let led = topic.places.iter().filter(|it| self.replicas(**it).first() == Some(&from));
            let heirs: BTreeMap<_, _> =
                led.flat_map(|it| self.replicas(*it)[1..].iter().map(|id| (*id, *it))).collect();
            topic.places.iter().find_map(|second| {
                let (third, followers) = self.replicas(*second).split_first()?;
                let first = heirs.get(third).filter(|_| followers.contains(&to))?;
                let steps = || vec![(*first, from, *third), (*second, *third, to)];
                self.brokers[third].is_target.then(steps)
            })
        })
    }
}
