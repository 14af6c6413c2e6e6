//! The calls about jobs, cordons and healing.

use yakt_cluster::env::Env;

use super::{Client, ClientError};
use crate::api::{
    AlterHealingRequest, AlterJobRequest, CordonBrokersRequest, HealingStatus, Job, JobList,
    StartJobRequest,
};
use crate::http::{healing, jobs};

impl<E: Env> Client<E> {
    /// The jobs and the cordons.
    pub async fn jobs(&self) -> Result<JobList, ClientError> {
        self.request(jobs::GET_JOBS).await
    }

    /// One job, with all its moves in flight.
    pub async fn job(&self, id: u64) -> Result<Option<Job>, ClientError> {
        Ok(self.request(jobs::GET_JOBS.with_query(format!("id={id}"))).await?.jobs.pop())
    }

    /// Starts a job, or resumes the unfinished one with the same goal.
    pub async fn start_job(&self, request: &StartJobRequest) -> Result<Job, ClientError> {
        self.request_with(jobs::START_JOB, request).await
    }

    /// Pauses, resumes or cancels a job, or changes its pace.
    pub async fn alter_job(&self, request: &AlterJobRequest) -> Result<Job, ClientError> {
        self.request_with(jobs::ALTER_JOB, request).await
    }

    /// Keeps new replicas away from brokers, or allows them again.
    pub async fn cordon_brokers(&self, request: &CordonBrokersRequest) -> Result<(), ClientError> {
        self.request_with(jobs::CORDON_BROKERS, request).await
    }

    /// The settings of healing, and what it would do now.
    pub async fn healing(&self) -> Result<HealingStatus, ClientError> {
        self.request(healing::DESCRIBE_HEALING).await
    }

    /// Turns healing on or off, changes its settings, or marks brokers as in maintenance.
    pub async fn alter_healing(&self, request: &AlterHealingRequest) -> Result<(), ClientError> {
        self.request_with(healing::ALTER_HEALING, request).await
    }
}
